package planecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/sched/control"
)

const (
	feedInterval      = 5 * time.Second // longest pause between requests; without requests the task is ended
	unresponsiveAfter = 3 * time.Second // see taskStdinForwarder
	ctrlC             = 3
)

var errUnreadableInput = errors.New("cannot read all of standard input")

// taskStdinForwarder sends standard input to a running task. With -t the user's terminal is in raw mode until the task
// ends. Every key, even Ctrl-C, is then sent at once, and the task's own terminal interprets the key. If the task's
// peer stopped answering, the user would have no way to quit. So once a request has been unanswered for
// unresponsiveAfter, Ctrl-C also interrupts dfsctl itself.
type taskStdinForwarder struct {
	client    *control.Client
	in        io.Reader
	termFD    int                     // descriptor of the terminal, or -1
	signalCtx context.Context         // ends with the first signal
	interrupt context.CancelCauseFunc // ends signalCtx, which cancels the task

	unsent       inputBuffer
	pendingSince atomic.Int64 // when the unanswered request was first sent, in UTC nanoseconds; 0: none
	savedState   *term.State  // earlier state of the terminal; nil: it was not changed
	cancel       context.CancelFunc
	sendDone     chan struct{}
}

// stdinTerminal returns the descriptor and the size of the terminal that is the standard input of c.
func stdinTerminal(c *cobra.Command) (fd int, columns, rows uint16, err error) {
	if f, ok := c.InOrStdin().(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fd = int(f.Fd())
		width, height, err := term.GetSize(fd)
		if err != nil || width == 0 || height == 0 { // the size is unknown
			width = 80
			height = 24
		}
		return fd, uint16(width), uint16(height), nil
	}
	return -1, 0, 0, cli.Hint(fault.New("run", fault.Invalid, "standard input is not a terminal"),
		"dfsctl run -i, without -t")
}

// sendInput starts to send the standard input of c to a task. The caller must call stop.
func sendInput(
	signalCtx context.Context, interrupt context.CancelCauseFunc, c *cobra.Command, id string, termFD int,
) (*taskStdinForwarder, error) {
	client, err := newPlaneClient(c)
	if err != nil {
		return nil, err
	}

	forwarder := &taskStdinForwarder{
		client:    client,
		in:        c.InOrStdin(),
		termFD:    termFD,
		signalCtx: signalCtx,
		interrupt: interrupt,
		sendDone:  make(chan struct{}),
	}
	ctx, cancel := context.WithCancel(c.Context())
	forwarder.cancel = cancel
	go forwarder.read(ctx) // this goroutine may stay blocked in Read until dfsctl exits
	go forwarder.send(ctx, id)
	return forwarder, nil
}

// stop stops sending and restores the terminal.
func (a *taskStdinForwarder) stop() {
	a.cancel()
	<-a.sendDone
	if a.savedState != nil {
		_ = term.Restore(a.termFD, a.savedState) // fails only if the terminal is gone
	}
}

func (a *taskStdinForwarder) read(ctx context.Context) {
	b := make([]byte, feedChunkMax)
	for {
		n, err := a.in.Read(b)
		if since := a.pendingSince.Load(); a.termFD >= 0 && bytes.IndexByte(b[:n], ctrlC) >= 0 && since > 0 &&
			time.Since(time.Unix(0, since)) > unresponsiveAfter {
			a.interrupt(nil)
		}
		if !a.unsent.add(ctx, b[:n], false) {
			return
		}

		if err != nil {
			a.unsent.add(ctx, nil, a.confirmEnd(err))
			return
		}
	}
}

// confirmEnd reports whether the input is complete after a read has returned err. If it is not, the task is cancelled,
// and must not see an end: it would succeed with a part of its input, and publish its --out.
func (a *taskStdinForwarder) confirmEnd(err error) bool {
	if a.termFD >= 0 {
		return true
	}
	if err != io.EOF && !oserr.Is(err, syscall.EBADF) { // nohup leaves an input that cannot be read
		a.interrupt(fmt.Errorf("%w: %w", errUnreadableInput, err))
		return false
	}
	return clock.Sleep(a.signalCtx, cli.SignalDelay)
}

// send sends input until the task has ended. It reports no errors: outputViewer.stream talks to the same sidecar about
// the same task, and reports them.
func (a *taskStdinForwarder) send(ctx context.Context, id string) {
	defer close(a.sendDone)
	resized, stopResize := notifyResize()
	defer stopResize()
	tick := time.NewTicker(feedInterval)
	defer tick.Stop()

	sizer := newChunkSizer()
	req := control.FeedAsk{ID: id}
	for {
		if a.termFD >= 0 {
			if width, height, err := term.GetSize(a.termFD); err == nil {
				req.Columns, req.Rows = uint16(width), uint16(height)
			}
		}

		var changed <-chan struct{}
		req.Data, req.End, changed = a.unsent.peek(sizer.size)
		began := time.Now()
		accepted, isRunning := a.sendChunk(ctx, req)
		if !isRunning {
			return
		}

		sizer.record(accepted, time.Since(began))
		if len(req.Data) > 0 {
			a.unsent.discard(accepted)
			req.From += int64(accepted)
			continue
		}

		select {
		case <-changed:
		case <-resized:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// sendChunk sends req, and returns how many of its bytes the task has accepted. isRunning is false if the task or ctx
// has ended.
func (a *taskStdinForwarder) sendChunk(ctx context.Context, req control.FeedAsk) (accepted int, isRunning bool) {
	for ctx.Err() == nil {
		a.pendingSince.CompareAndSwap(0, time.Now().UnixNano())
		var doc control.Fed
		err := a.client.Ask(ctx, "task/feed", req, &doc)
		switch {
		case err != nil: // the sidecar may be restarting, so try again
			clock.Sleep(ctx, time.Second)
			continue
		case doc.State == "pending":
			continue
		}

		a.pendingSince.Store(0)
		if doc.State != "running" {
			return 0, false
		}
		if a.termFD >= 0 && a.savedState == nil {
			a.savedState, _ = term.MakeRaw(a.termFD) // if this fails, whole lines are sent
		}

		return int(min(max(0, doc.Next-req.From), int64(len(req.Data)))), true
	}
	return 0, false
}
