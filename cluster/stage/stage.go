// Package stage runs the goroutines of a daemon in groups that begin and end together, and lets each of them end the
// daemon.
package stage

import (
	"context"
	"sync"
	"time"

	"dfs/net/fault"
)

// CheckInterval is the pause between two rounds of a regular check.
const CheckInterval = 250 * time.Millisecond

// StoppedAfter is the longest pause between two rounds. After a longer one this process was stopped, or its machine was
// suspended.
const StoppedAfter = 3 * time.Second

// GoroutineGroup is a group of goroutines that begin and end together. The stages of a node end in the opposite order
// of their beginning, so that each goroutine outlives those that use it.
type GoroutineGroup struct {
	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup
	fail context.CancelCauseFunc
}

// NewGoroutineGroup returns a group whose goroutines get the values of ctx, but outlive it. The first one that fails
// calls fail.
func NewGoroutineGroup(ctx context.Context, fail context.CancelCauseFunc) *GoroutineGroup {
	s := &GoroutineGroup{fail: fail}
	s.ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	return s
}

// Run starts fn. An error before the stage's end fails the daemon, with what as its subject.
func (g *GoroutineGroup) Run(what string, fn func(context.Context) error) {
	g.wg.Go(func() {
		if err := fn(g.ctx); err != nil && g.ctx.Err() == nil {
			g.fail(fault.Wrap(what, err))
		}
	})
}

// End cancels the goroutines and waits for them.
func (g *GoroutineGroup) End() {
	g.stop()
	g.wg.Wait()
}
