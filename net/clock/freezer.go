package clock

import (
	"context"
	"sync/atomic"
)

// Freezer suspends one of several machines that share a process and a fake clock. While it is frozen, no Ticker of its
// contexts ticks, and no Sleep returns. The zero value and nil are not frozen.
type Freezer struct{ thawed atomic.Pointer[chan struct{}] }

type freezerKey struct{}

// Context returns a context whose tickers and sleeps obey f.
func (f *Freezer) Context(parent context.Context) context.Context {
	return context.WithValue(parent, freezerKey{}, f)
}

func freezerOf(ctx context.Context) *Freezer {
	f, _ := ctx.Value(freezerKey{}).(*Freezer)
	return f
}

// Freeze begins a suspension, unless there is one.
func (f *Freezer) Freeze() { f.thawed.CompareAndSwap(nil, new(make(chan struct{}))) }

// Thaw ends the suspension, if there is one.
func (f *Freezer) Thaw() {
	if thawed := f.thawed.Swap(nil); thawed != nil {
		close(*thawed)
	}
}

// Frozen reports whether Wait would wait.
func (f *Freezer) Frozen() bool { return f != nil && f.thawed.Load() != nil }

// Wait waits for the end of the suspension, if there is one.
func (f *Freezer) Wait() {
	if f == nil {
		return
	}
	if thawed := f.thawed.Load(); thawed != nil {
		<-*thawed
	}
}
