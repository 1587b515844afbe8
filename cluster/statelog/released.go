package statelog

import (
	"context"
	"sync"

	"dfs/cluster/lease"
	"dfs/net/clock"
	"dfs/net/fault"
)

// ReleaseTracker holds the set of released indexes, and lets callers wait for one.
type ReleaseTracker struct {
	mu       sync.Mutex
	released lease.LogIndexSet
	next     clock.ChangeBroadcaster // signals that more indexes are released
}

// Set replaces the set, and wakes the callers that wait.
func (g *ReleaseTracker) Set(released lease.LogIndexSet) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.released = released
	g.next.Send()
}

// Has reports whether index is released.
func (g *ReleaseTracker) Has(index uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.released.Has(index)
}

// Prefix returns the index up to which all are released.
func (g *ReleaseTracker) Prefix() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.released.Prefix
}

// Wait returns when index is released, or fault.Timeout.
func (g *ReleaseTracker) Wait(ctx context.Context, index uint64) error {
	return g.wait(ctx, func(s lease.LogIndexSet) bool { return s.Has(index) })
}

// WaitUpTo is Wait for index and all earlier ones. Only then does no mount read an older state, because entries about
// different objects are released in any order.
func (g *ReleaseTracker) WaitUpTo(ctx context.Context, index uint64) error {
	return g.wait(ctx, func(s lease.LogIndexSet) bool { return s.Prefix >= index })
}

func (g *ReleaseTracker) wait(ctx context.Context, isSatisfied func(lease.LogIndexSet) bool) error {
	for {
		g.mu.Lock()
		satisfied := isSatisfied(g.released)
		next := g.next.C()
		g.mu.Unlock()
		if satisfied {
			return nil
		}
		if !clock.Await(ctx, next) {
			return fault.WrapKind("wait for a release", fault.Timeout, ctx.Err())
		}
	}
}
