package main

import (
	"context"
	"fmt"
	"io"
	"iter"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/fault"
)

// pollReportInterval is the time between two lines of progress during a --wait.
const pollReportInterval = 5 * time.Second

// poll is the state of a loop that waits for work that the cluster does in the background.
type poll struct {
	ctx        context.Context // for requests; it ends with the timeout
	isFirst    bool
	lastReport time.Time
}

// polls yields at once, and then again after each interval. It ends with ctx, or after the timeout unless that is 0.
func polls(ctx context.Context, interval, timeout time.Duration) iter.Seq[*poll] {
	return func(yield func(*poll) bool) {
		ctx, cancel := withOptionalTimeout(ctx, timeout)
		defer cancel()

		p := &poll{ctx: ctx, isFirst: true, lastReport: time.Now()}
		for yield(p) && clock.Sleep(ctx, interval) {
			p.isFirst = false
		}
	}
}

// report prints a line of progress, unless the last one or the beginning of the loop is too recent.
func (p *poll) report(w io.Writer, progress string) {
	if time.Since(p.lastReport) >= pollReportInterval {
		p.lastReport = time.Now()
		fmt.Fprintln(w, progress)
	}
}

// withOptionalTimeout returns a context that ends after a --timeout; 0 means for ever.
func withOptionalTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, timeout)
}

// explainInterruptedWait replaces the error of a wait that the user has interrupted. next is the next step.
func explainInterruptedWait(ctx context.Context, err error, next string) error {
	if err == nil || ctx.Err() == nil {
		return err
	}
	return cli.Hint(fault.New("wait", fault.Canceled, "the command was interrupted, but the work continues"),
		"%s", next)
}
