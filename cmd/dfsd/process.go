package main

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
	backoffMin  = 200 * time.Millisecond
	backoffMax  = 5 * time.Second
	steadyAfter = time.Minute             // after running this long, a process is restarted with backoffMin again
	killAfter   = 9500 * time.Millisecond // time between the request to end and the kill
)

// againCode is the exit code of a daemon that must be restarted at once, whether it has served or not.
const againCode = 75

// process is a process that `dfsd up` keeps running.
type process struct {
	name  string
	path  string
	args  []string
	stdin func() []byte // returns its standard input; nil: none
	out   io.Writer     // its standard output and error

	noConsole bool // see leaveConsole

	late context.Context // the process is killed when this context ends; may be nil

	// checkRoom returns an error if its disk is full, which then explains a SIGBUS; may be nil.
	checkRoom func() error

	holder *holder.Holder // of its mount; may be nil

	crashed func() // is called before each restart that the process has not asked for; may be nil

	// final reports whether a process with this exit code is not restarted.
	final func(code int) bool
}

// run keeps p running until ctx ends, and then returns 0. If p ends for good, it returns p's exit code. It returns an
// error only if the first start of p fails. Later starts are repeated if they fail, because the machine may be short of
// memory.
func (p process) run(ctx context.Context, log *slog.Logger) (int, error) {
	backoff := backoffMin
	for first := true; ; first = false {
		started := time.Now()
		code, err := p.once(ctx)
		if ctx.Err() != nil {
			return 0, nil
		}
		if err == nil && code == againCode {
			log.Info("the process asked for a restart", "process", p.name)
			continue
		}
		if err != nil && first || err == nil && p.final(code) {
			return code, err
		}
		if time.Since(started) > steadyAfter {
			backoff = backoffMin
		}
		if p.crashed != nil {
			p.crashed()
		}
		log.Error("the process ended; restarting it", "process", p.name, "code", code, "err", err, "in", backoff)
		if !clock.Sleep(ctx, backoff) {
			return 0, nil
		}
		backoff = min(2*backoff, backoffMax)
	}
}

// once runs p until it ends. When ctx ends, p is told to end, and killed if it does not.
//
// The standard input of p stays open as long as this process lives. On Linux the kernel kills p when the thread that
// started it ends, so that thread waits here.
func (p process) once(ctx context.Context) (code int, err error) {
	done := make(chan struct{})
	diskFull := false
	go func() {
		defer close(done)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		cmd := exec.CommandContext(ctx, p.path, p.args...)
		cmd.Stdout, cmd.Stderr = p.out, p.out
		var in io.WriteCloser
		if in, err = cmd.StdinPipe(); err != nil {
			return
		}
		cmd.Cancel = func() error {
			in.Close()
			return tellToEnd(cmd.Process)
		}
		cmd.WaitDelay = killAfter
		cmd.SysProcAttr = dieWithParent()
		if p.noConsole {
			leaveConsole(cmd)
		}
		if p.checkRoom != nil {
			ended := watchCrashes(cmd, p.checkRoom)
			defer func() { diskFull = ended() }()
		}
		if p.holder != nil {
			defer p.holder.Connect(cmd)()
		}
		if err = cmd.Start(); err != nil {
			return
		}
		if p.late != nil {
			defer context.AfterFunc(p.late, func() { cmd.Process.Kill() })()
		}
		if p.stdin != nil {
			in.Write(p.stdin()) // the exit code shows errors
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
		return 1, fault.Because("start "+p.name, fault.Other, err)
	}
	return 0, nil
}
