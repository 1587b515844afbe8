package clock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// StandbyTick is the shortest period of an AlignedTicker on standby.
const StandbyTick = 2 * time.Second

// StandbyThrottle slows the Tickers of a daemon on which nothing depends, so that its processor can sleep. The zero
// value is off. It is safe for concurrent use.
type StandbyThrottle struct {
	on      atomic.Bool
	tickers sync.Map // has the running *Ticker as keys
}

type standbyContextKey struct{}

// WithStandby returns a context whose Tickers obey s.
func WithStandby(ctx context.Context, s *StandbyThrottle) context.Context {
	return context.WithValue(ctx, standbyContextKey{}, s)
}

func standbyOf(ctx context.Context) *StandbyThrottle {
	s, _ := ctx.Value(standbyContextKey{}).(*StandbyThrottle)
	return s
}

// OnStandby reports whether ctx has a StandbyThrottle that is on.
func OnStandby(ctx context.Context) bool { return standbyOf(ctx).On() }

// On reports whether the Tickers are slow. s may be nil.
func (s *StandbyThrottle) On() bool { return s != nil && s.on.Load() }

// Set begins or ends the standby. At its end, each AlignedTicker that has skipped a tick ticks at once.
func (s *StandbyThrottle) Set(on bool) {
	s.on.Store(on)
	for key := range s.tickers.Range {
		t := key.(*AlignedTicker)
		t.mu.Lock()
		t.rearmLocked()
		t.mu.Unlock()
	}
}
