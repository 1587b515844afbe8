package statelog

import (
	"context"
	"sync"
	"sync/atomic"

	"dfs/net/fault"
)

// CutOffGuard refuses changes while this peer is cut off, if the peer is configured that way. It refuses new changes at
// once, and ends waiting ones when Check finds the peer cut off. A peer whose log has ended is cut off for good. It is
// safe for concurrent use.
type CutOffGuard struct {
	isCutOff func() bool // the peer is cut off now
	closed   atomic.Bool // the log has ended

	mu     sync.Mutex
	reason error           // the error for refused changes
	ctx    context.Context // canceled when Check finds the peer cut off
	cancel context.CancelCauseFunc
}

// NewCutOffGuard returns a CutOffGuard that asks the given function whether the peer is cut off now.
func NewCutOffGuard(isCutOff func() bool) *CutOffGuard {
	c := &CutOffGuard{isCutOff: isCutOff, reason: fault.CutOff}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	return c
}

// Err returns the reason why changes are refused now, or nil.
func (c *CutOffGuard) Err() error {
	if c.closed.Load() {
		return errClosed
	}
	if !c.isCutOff() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reason
}

// Check ends waiting changes if the peer is cut off. They and later ones fail with reason.
func (c *CutOffGuard) Check(reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reason = reason
	if c.isCutOff() {
		c.cancel(reason)
	}
}

var errClosed = fault.New("log", fault.Closed, "")

// Close ends all waits, and refuses later ones, with fault.Closed. Call it when the log has ended.
func (c *CutOffGuard) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed.Store(true)
	c.cancel(errClosed)
}

// Context returns a context that ends when the peer is cut off, and a function that releases it. It fails if the peer
// is already cut off.
func (c *CutOffGuard) Context(ctx context.Context) (context.Context, func(), error) {
	if err := c.Err(); err != nil {
		return nil, nil, err
	}

	c.mu.Lock()

	// An earlier cut-off has ended the shared context, and the peer is in touch again.
	if c.ctx.Err() != nil && !c.closed.Load() {
		c.ctx, c.cancel = context.WithCancelCause(context.Background())
	}
	cut := c.ctx
	c.mu.Unlock()

	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(cut, func() { cancel(cutOffError{context.Cause(cut)}) })
	return ctx, func() {
		stop()
		cancel(nil)
	}, nil
}

// cutOffError is the cause of a context that ended because the peer was cut off.
type cutOffError struct{ error }

// CutOffCause returns the error of a change made under a context from CutOffGuard.Context: err, or the reason if the
// peer was cut off meanwhile.
func CutOffCause(ctx context.Context, err error) error {
	if cutOff, ok := context.Cause(ctx).(cutOffError); ok && err != nil {
		return cutOff.error
	}
	return err
}
