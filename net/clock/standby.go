package clock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// StandbyTick is the shortest period of a Ticker on standby.
const StandbyTick = 2 * time.Second

// Standby slows the Tickers of a daemon on which nothing depends, so that its processor can sleep. The zero value is
// off. It is safe for concurrent use.
type Standby struct {
	on      atomic.Bool
	tickers sync.Map // has the running *Ticker as keys
}

type standbyKey struct{}

// WithStandby returns a context whose Tickers obey s.
func WithStandby(ctx context.Context, s *Standby) context.Context {
	return context.WithValue(ctx, standbyKey{}, s)
}

func standbyOf(ctx context.Context) *Standby {
	s, _ := ctx.Value(standbyKey{}).(*Standby)
	return s
}

// OnStandby reports whether ctx has a Standby that is on.
func OnStandby(ctx context.Context) bool { return standbyOf(ctx).On() }

// On reports whether the Tickers are slow. s may be nil.
func (s *Standby) On() bool { return s != nil && s.on.Load() }

// Set begins or ends the standby. At its end, each Ticker that has skipped a tick ticks at once.
func (s *Standby) Set(on bool) {
	s.on.Store(on)
	for key := range s.tickers.Range {
		t := key.(*Ticker)
		t.mu.Lock()
		t.rearmLocked()
		t.mu.Unlock()
	}
}
