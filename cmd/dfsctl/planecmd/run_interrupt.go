package planecmd

import (
	"context"
	"net/http/httptrace"
	"net/textproto"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/sched/control"
)

const (
	cancelTimeout    = 10 * time.Second       // time limit for the requests that cancel all tasks of a command
	attachTimeout    = 3 * time.Second        // time limit for the sidecar to confirm that it watches
	sameSignalWindow = 500 * time.Millisecond // signals this close together count as one: timeout(1) sends two
)

// interruptHandler cancels tasks when dfsctl gets Ctrl-C, SIGTERM or SIGHUP. The programs get time to clean up, and
// dfsctl must keep showing their output meanwhile. Normally a signal cancels the command's context, and with it the
// requests for output. So the handler replaces that context by one that signals do not cancel. A second signal kills
// the programs.
type interruptHandler struct {
	signalCtx     context.Context // ends with the first signal
	ctx           context.Context
	cancel        context.CancelFunc
	stopAfterFunc func() bool
	cancelDone    chan struct{} // closed after the requests to cancel the tasks
	cancelErr     error         // the error of these requests; valid once cancelDone is closed
}

// watchOrCancel calls watch. If dfsctl gets a signal or watch fails, it cancels the tasks that ids then returns, so
// that no task keeps running unwatched.
func watchOrCancel(
	c *cobra.Command, ids func() []string, watch func(*interruptHandler) error,
) (signalled bool, err error) {
	// Catch SIGPIPE, so that a write to a closed pipe returns an error instead of killing dfsctl.
	sigpipe := make(chan os.Signal, 1)
	signal.Notify(sigpipe, syscall.SIGPIPE)
	defer signal.Stop(sigpipe)

	defer reportStall(c, ids)()
	handler := cancelOnInterrupt(c, ids)
	err = watch(handler)
	if cancelErr := handler.restoreContext(c); cancelErr != nil && err != nil {
		err = cancelErr
	}

	if err != nil && !handler.signalled() {
		_ = cancelTasks(c, ids(), nil) // if this fails too, the user still needs to see the first error
	}
	return handler.signalled(), err
}

// cancelOnInterrupt gives c a context that no signal cancels. The caller must call restoreContext.
func cancelOnInterrupt(c *cobra.Command, ids func() []string) *interruptHandler {
	handler := &interruptHandler{signalCtx: c.Context(), cancelDone: make(chan struct{})}
	handler.ctx, handler.cancel = context.WithCancel(context.WithoutCancel(handler.signalCtx))
	c.SetContext(handler.ctx)

	handler.stopAfterFunc = context.AfterFunc(handler.signalCtx, func() {
		defer close(handler.cancelDone)
		var secondSignal sync.WaitGroup
		defer secondSignal.Wait()
		secondSignal.Go(func() { handler.killOnSecondSignal(c, ids) })
		handler.cancelErr = cancelTasks(c, ids(), nil)
		if handler.cancelErr != nil {
			handler.cancel() // the sidecar is unreachable, so dfsctl cannot wait for the tasks to end
		}
	})
	return handler
}

// killOnSecondSignal kills the tasks when another signal comes.
func (i *interruptHandler) killOnSecondSignal(c *cobra.Command, ids func() []string) {
	if !clock.Sleep(i.ctx, sameSignalWindow) {
		return
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, cli.EndSignals()...)
	defer signal.Stop(signals)
	for {
		select {
		case <-signals:
			_ = cancelTasks(c, ids(), new(time.Duration)) // after an error, the next signal tries again
		case <-i.ctx.Done():
			return
		}
	}
}

// attachTasks asks the sidecar to watch this process, and to cancel the tasks if the process dies. That covers SIGKILL,
// after which dfsctl cannot cancel them itself. It waits for the confirmation. detach withdraws the request.
func attachTasks(c *cobra.Command, ids []string) (detach func()) {
	client, err := newPlaneClient(c)
	if err != nil {
		return func() {} // the next request to the sidecar reports the error
	}

	ctx, cancel := context.WithCancel(context.WithoutCancel(c.Context()))
	confirmCtx, stopWaiting := context.WithTimeout(c.Context(), attachTimeout)
	defer stopWaiting()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		Got1xxResponse: func(int, textproto.MIMEHeader) error { stopWaiting(); return nil },
	})

	var requests sync.WaitGroup
	requests.Go(func() {
		for ctx.Err() == nil { // a restarted sidecar has to be asked again
			var doc control.Done
			_ = client.Ask(ctx, "task/attach", control.Attach{IDs: ids, PID: os.Getpid()}, &doc)
			stopWaiting()
			clock.Sleep(ctx, time.Second)
		}
	})

	<-confirmCtx.Done()
	return func() {
		cancel()
		requests.Wait()
	}
}

// signalled reports whether dfsctl has received a signal.
func (i *interruptHandler) signalled() bool { return i.signalCtx.Err() != nil }

// restoreContext restores the context of c. It returns an error if a signal came and the tasks could not be cancelled.
// They may still be running in that case.
func (i *interruptHandler) restoreContext(c *cobra.Command) error {
	i.cancel()
	c.SetContext(i.signalCtx)
	if i.stopAfterFunc() {
		return nil
	}
	<-i.cancelDone
	return i.cancelErr
}

// preventRevival cancels for good the tasks that were cancelled before they started. Otherwise the retry of a failed
// predecessor would revive them: nobody would read their output, and they would run twice when their command is
// repeated. Tasks with a key do not need this, because the repeated command finds them.
func preventRevival(c *cobra.Command, ended ...control.TaskInfo) error {
	var ids []string
	for _, t := range ended {
		if t.State == "cancelled" && t.Attempt == 0 {
			ids = append(ids, t.ID)
		}
	}

	if len(ids) == 0 {
		return nil
	}
	return cancelTasks(c, ids, nil)
}

// cancelTasks calls cancelAll, even if the context of c has ended.
func cancelTasks(c *cobra.Command, ids []string, grace *time.Duration) error {
	client, err := newPlaneClient(c)
	if err != nil {
		return err
	}
	return cancelAll(context.WithoutCancel(c.Context()), client, ids, grace)
}

// cancelAll cancels tasks. grace is the time between SIGTERM and SIGKILL; nil means the task's own setting. Tasks that
// have already ended cause no error.
func cancelAll(ctx context.Context, client *control.Client, ids []string, grace *time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, cancelTimeout)
	defer cancel()
	return addPlaneHint(client.Ask(ctx, "task/cancel-all", control.TaskSet{IDs: ids, Grace: grace}, nil))
}
