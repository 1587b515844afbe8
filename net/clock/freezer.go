package clock

import (
	"context"
	"sync/atomic"
)

// SuspendSimulator suspends one of several machines that share a process and a fake clock. While it is frozen, no
// AlignedTicker of its contexts ticks, and no Sleep returns. The zero value and nil are not frozen.
type SuspendSimulator struct{ thawed atomic.Pointer[chan struct{}] }

type suspendSimContextKey struct{}

// Context returns a context whose tickers and sleeps obey s.
func (s *SuspendSimulator) Context(parent context.Context) context.Context {
	return context.WithValue(parent, suspendSimContextKey{}, s)
}

func suspendSimulatorOf(ctx context.Context) *SuspendSimulator {
	f, _ := ctx.Value(suspendSimContextKey{}).(*SuspendSimulator)
	return f
}

// Freeze begins a suspension, unless there is one.
func (s *SuspendSimulator) Freeze() { s.thawed.CompareAndSwap(nil, new(make(chan struct{}))) }

// Thaw ends the suspension, if there is one.
func (s *SuspendSimulator) Thaw() {
	if thawed := s.thawed.Swap(nil); thawed != nil {
		close(*thawed)
	}
}

// Frozen reports whether Wait would wait.
func (s *SuspendSimulator) Frozen() bool { return s != nil && s.thawed.Load() != nil }

// Wait waits for the end of the suspension, if there is one.
func (s *SuspendSimulator) Wait() {
	if s == nil {
		return
	}
	if thawed := s.thawed.Load(); thawed != nil {
		<-*thawed
	}
}
