// Package progress gives work a time limit that assumes no rate: the work may take long, but must not stand still.
//
// The code that waits makes a context with WithIdleTimeout. The code that sees bytes move, on a link or a disk, calls
// Report with that context or one derived from it. net/peer carries the reports of a handler to its caller.
package progress

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	extensionMax = 24 * time.Hour // by which progress can extend a time limit
	pollInterval = 200 * time.Millisecond
)

type progressCallbackKey struct{}

// observedContext is a context that receives reports.
type observedContext struct {
	context.Context
	report func()
}

func (o *observedContext) Value(k any) any {
	if k == (progressCallbackKey{}) {
		return o
	}
	return o.Context.Value(k)
}

// Observe returns a context whose reports call fn, which must not block and may be called concurrently.
func Observe(ctx context.Context, fn func()) context.Context { return &observedContext{ctx, fn} }

// Report tells ctx and its ancestors that their work has advanced.
func Report(ctx context.Context) {
	for o, ok := ctx.Value(progressCallbackKey{}).(*observedContext); ok; o, ok = o.Context.Value(
		progressCallbackKey{}).(*observedContext) {
		o.report()
	}
}

// Follow reports progress to ctx whenever a counter changes, until stop is called. Quick work never reads the counter.
func Follow(ctx context.Context, counter func() uint64) (stop func()) {
	if ctx.Value(progressCallbackKey{}) == nil {
		return func() {}
	}
	var last uint64
	var known bool
	return Repeat(pollInterval, func() time.Duration {
		now := counter()
		if known && now != last {
			Report(ctx)
		}
		last = now
		known = true
		return pollInterval
	})
}

// Repeat calls check after the time first, and again after each positive time that check returns, until stop is called.
// It needs no goroutine in between. stop does not wait for a check that has begun.
func Repeat(first time.Duration, check func() time.Duration) (stop func()) {
	var r struct {
		sync.Mutex
		timer   *time.Timer
		stopped bool
	}
	r.Lock()
	defer r.Unlock()
	r.timer = time.AfterFunc(first, func() {
		next := check()
		r.Lock()
		defer r.Unlock()
		if next > 0 && !r.stopped {
			r.timer.Reset(next)
		}
	})
	return func() {
		r.Lock()
		defer r.Unlock()
		r.stopped = true
		r.timer.Stop()
	}
}

// WithIdleTimeout is context.WithTimeout, but each report starts the time again. The context's Deadline is a day later.
func WithIdleTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	began := time.Now()
	inner, cancel := context.WithCancelCause(ctx)
	p := &idleTimeoutContext{inner: inner, deadline: began.Add(timeout).Add(extensionMax)}
	p.observedContext = observedContext{ctx, func() { p.lastReport.Store(int64(min(time.Since(began), extensionMax))) }}
	if d, ok := ctx.Deadline(); ok && d.Before(p.deadline) {
		p.deadline = d
	}

	stop := Repeat(timeout, func() time.Duration {
		left := timeout - (time.Since(began) - time.Duration(p.lastReport.Load()))
		if left <= 0 {
			cancel(context.DeadlineExceeded)
		}
		return left
	})
	return p, func() { stop(); cancel(nil) }
}

// idleTimeoutContext is the context of WithIdleTimeout. Value hides inner, because derived contexts would attach
// themselves to it, and end with context.Canceled. They use AfterFunc and Err instead.
type idleTimeoutContext struct {
	observedContext
	inner      context.Context
	deadline   time.Time
	lastReport atomic.Int64 // time from the start to the last report
}

func (c *idleTimeoutContext) Deadline() (time.Time, bool)     { return c.deadline, true }
func (c *idleTimeoutContext) Done() <-chan struct{}           { return c.inner.Done() }
func (c *idleTimeoutContext) AfterFunc(fn func()) func() bool { return context.AfterFunc(c.inner, fn) }

func (c *idleTimeoutContext) Err() error {
	err := c.inner.Err()
	if err != nil && context.Cause(c.inner) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}
