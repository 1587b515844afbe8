package statelog

import (
	"context"
	"sync"
	"sync/atomic"

	"dfs/net/fault"
)

// PartitionWriteGuard refuses changes while this peer is cut off, if the peer is configured that way. It refuses new
// changes at once, and ends waiting ones when Check finds the peer cut off. A peer whose log has ended is cut off for
// good. It is safe for concurrent use.
type PartitionWriteGuard struct {
	isCutOff func() bool // the peer is cut off now
	closed   atomic.Bool // the log has ended

	mu     sync.Mutex
	reason error           // the error for refused changes
	ctx    context.Context // canceled when Check finds the peer cut off
	cancel context.CancelCauseFunc
}

// NewPartitionWriteGuard returns a PartitionWriteGuard that asks the given function whether the peer is cut off now.
func NewPartitionWriteGuard(isCutOff func() bool) *PartitionWriteGuard {
	c := &PartitionWriteGuard{isCutOff: isCutOff, reason: fault.CutOff}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	return c
}

// Err returns the reason why changes are refused now, or nil.
func (g *PartitionWriteGuard) Err() error {
	if g.closed.Load() {
		return errClosed
	}
	if !g.isCutOff() {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reason
}

// Check ends waiting changes if the peer is cut off. They and later ones fail with reason.
func (g *PartitionWriteGuard) Check(reason error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reason = reason
	if g.isCutOff() {
		g.cancel(reason)
	}
}

var errClosed = fault.New("log", fault.Closed, "")

// Close ends all waits, and refuses later ones, with fault.Closed. Call it when the log has ended.
func (g *PartitionWriteGuard) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed.Store(true)
	g.cancel(errClosed)
}

// Context returns a context that ends when the peer is cut off, and a function that releases it. It fails if the peer
// is already cut off.
func (g *PartitionWriteGuard) Context(ctx context.Context) (context.Context, func(), error) {
	if err := g.Err(); err != nil {
		return nil, nil, err
	}

	g.mu.Lock()

	// An earlier cut-off has ended the shared context, and the peer is in touch again.
	if g.ctx.Err() != nil && !g.closed.Load() {
		g.ctx, g.cancel = context.WithCancelCause(context.Background())
	}
	cutOffCtx := g.ctx
	g.mu.Unlock()

	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(cutOffCtx, func() { cancel(cutOffError{context.Cause(cutOffCtx)}) })
	return ctx, func() {
		stop()
		cancel(nil)
	}, nil
}

// cutOffError is the cause of a context that ended because the peer was cut off.
type cutOffError struct{ error }

// CutOffCause returns the error of a change made under a context from PartitionWriteGuard.Context: err, or the reason
// if the peer was cut off meanwhile.
func CutOffCause(ctx context.Context, err error) error {
	if cutOff, ok := context.Cause(ctx).(cutOffError); ok && err != nil {
		return cutOff.error
	}
	return err
}
