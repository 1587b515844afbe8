// Package child starts the processes of a peer, restarts them after a crash, and ends them with their parent.
package child

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os/exec"
	"runtime"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/fs/mount/holder"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Bounds of restarting.
const (
	backoffMin        = 200 * time.Millisecond
	backoffMax        = 5 * time.Second
	backoffResetAfter = time.Minute             // a process that ran for longer is restarted with backoffMin again
	KillAfter         = 9500 * time.Millisecond // time between the request to end and the kill
)

// RestartExitCode is the exit code of a daemon that must be restarted at once, whether it has served or not.
const RestartExitCode = 75

// Process is a process that `dfsd up` keeps running.
type Process struct {
	Name  string
	Path  string
	Args  []string
	Stdin func() []byte // returns its standard input; nil: none
	Out   io.Writer     // its standard output and error

	MoreArgs func() []string // returns further arguments for each start; may be nil

	NoConsole bool // see leaveConsole

	Late context.Context // the process is killed when this context ends; may be nil

	// CheckRoom returns an error if its disk is full, which then explains a SIGBUS; may be nil.
	CheckRoom func() error

	Holder *holder.Holder // of its mount; may be nil

	Crashed func() // is called before each restart that the process has not asked for; may be nil

	// Final reports whether a process with this exit code is not restarted.
	Final func(code int) bool
}

// Run keeps p running until ctx ends, and then returns 0. If p ends for good, it returns p's exit code. It returns an
// error only if the first start of p fails. Later starts are repeated if they fail, because the machine may be short of
// memory.
func (p Process) Run(ctx context.Context, log *slog.Logger) (int, error) {
	backoff := backoffMin
	for first := true; ; first = false {
		started := time.Now()
		code, err := p.RunOnce(ctx)
		if ctx.Err() != nil {
			return 0, nil
		}

		if err == nil && code == RestartExitCode {
			log.Info("the process asked for a restart", "process", p.Name)
			continue
		}
		if (err != nil && first) || (err == nil && p.Final(code)) {
			return code, err
		}

		if time.Since(started) > backoffResetAfter {
			backoff = backoffMin
		}
		if p.Crashed != nil {
			p.Crashed()
		}

		log.Error("the process ended; restarting it", "process", p.Name, "code", code, "err", err, "in", backoff)
		if !clock.Sleep(ctx, backoff) {
			return 0, nil
		}
		backoff = min(2*backoff, backoffMax)
	}
}

// RunOnce runs p until it ends. When ctx ends, p is told to end, and killed if it does not.
//
// The standard input of p stays open as long as this process lives. On Linux the kernel kills p when the thread that
// started it ends, so that thread waits here.
func (p Process) RunOnce(ctx context.Context) (code int, err error) {
	done := make(chan struct{})
	diskFull := false
	go func() {
		defer close(done)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()

		cmd := exec.CommandContext(ctx, p.Path, p.Args...)
		if p.MoreArgs != nil {
			cmd.Args = append(cmd.Args, p.MoreArgs()...)
		}
		cmd.Stdout = p.Out
		cmd.Stderr = p.Out
		var in io.WriteCloser
		if in, err = cmd.StdinPipe(); err != nil {
			return
		}

		cmd.Cancel = func() error {
			in.Close()
			return Terminate(cmd.Process)
		}
		cmd.WaitDelay = KillAfter
		cmd.SysProcAttr = dieWithParent()
		if p.NoConsole {
			leaveConsole(cmd)
		}

		if p.CheckRoom != nil {
			finishWatch := watchCrashes(cmd, p.CheckRoom)
			defer func() { diskFull = finishWatch() }()
		}
		if p.Holder != nil {
			defer p.Holder.Connect(cmd)()
		}

		if err = cmd.Start(); err != nil {
			return
		}
		if p.Late != nil {
			defer context.AfterFunc(p.Late, func() { cmd.Process.Kill() })()
		}
		if p.Stdin != nil {
			in.Write(p.Stdin()) // the exit code shows errors
		}

		err = cmd.Wait()
	}()
	<-done

	var exit *exec.ExitError
	switch {
	case diskFull:
		return cli.ExitCode(fault.NoSpace), nil
	case errors.As(err, &exit):
		return exit.ExitCode(), nil
	case errors.Is(err, exec.ErrWaitDelay), ctx.Err() != nil:
		return 0, nil
	case err != nil:
		return 1, fault.WrapKind("start "+p.Name, fault.Other, err)
	}
	return 0, nil
}

// AwaitEnd is for a Process itself. It reads its standard input, and returns when the process must end in order.
//
// Linux closes the files of a killed parent before it kills the child, and a daemon must not unmount in between. So
// there the end of the input counts only if no signal follows, as in a program with file capabilities.
func AwaitEnd(stdin io.Reader) {
	io.Copy(io.Discard, stdin)
	if runtime.GOOS == "linux" {
		time.Sleep(KillAfter)
	}
}
