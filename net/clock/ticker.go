package clock

import (
	"context"
	"sync"
	"time"
)

// AlignedTicker is a time.Ticker whose ticks are at multiples of its period. So the loops of a daemon wake at the same
// moments, and what they send at one moment shares packets. An idle processor wakes much less often than with a phase
// for each loop.
type AlignedTicker struct {
	C          <-chan time.Time
	ticks      chan time.Time
	suspendSim *SuspendSimulator // may be nil
	standby    *StandbyThrottle  // may be nil

	mu       sync.Mutex
	period   time.Duration
	timer    *time.Timer // nil after Stop
	lastTick time.Time   // of the last tick, or of the start
	idle     bool
	slowed   bool // see Slowed
}

// NewAlignedTicker returns a ticker. Like time.Ticker it drops ticks for a slow receiver, and runs until Stop. It obeys
// the SuspendSimulator and the StandbyThrottle of ctx.
func NewAlignedTicker(ctx context.Context, period time.Duration) *AlignedTicker {
	t := &AlignedTicker{
		ticks:      make(chan time.Time, 1),
		period:     period,
		suspendSim: suspendSimulatorOf(ctx),
		lastTick:   time.Now(),
	}
	t.C = t.ticks
	t.standby = standbyOf(ctx)
	if t.standby != nil {
		t.standby.tickers.Store(t, nil)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.untilNextTickLocked(), t.tick)
	return t
}

// Ticks is a loop that runs at each tick of an AlignedTicker, until ctx ends.
func Ticks(ctx context.Context, period time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		t := NewAlignedTicker(ctx, period)
		defer t.Stop()
		for Await(ctx, t.C) {
			if !yield() {
				return
			}
		}
	}
}

// SetIdle(true) makes the ticker skip every second tick (those at odd multiples of its period), so that an idle loop
// wakes less often. SetIdle(false) ends that.
func (t *AlignedTicker) SetIdle(idle bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if idle == t.idle {
		return
	}
	t.idle = idle
	t.rearmLocked()
}

// SetPeriod changes the period, and ends SetIdle(true). The next tick counts from the last one, so frequent changes
// cannot put it off for ever.
func (t *AlignedTicker) SetPeriod(period time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.period = period
	t.idle = false
	t.rearmLocked()
}

// Slowed reports whether a standby may have delayed a tick since the last call.
func (t *AlignedTicker) Slowed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	slowed := t.slowed
	t.slowed = t.standby.On()
	return slowed
}

func (t *AlignedTicker) rearmLocked() {
	if t.timer != nil && t.timer.Stop() { // otherwise tick is about to set the timer
		t.timer.Reset(t.untilNextTickLocked())
	}
}

// untilNextTickLocked returns the time until the next multiple of the period that is at least a quarter of the period
// after the last tick. A wall clock that is slowed down may show a moment before the last multiple, which must not tick
// twice.
func (t *AlignedTicker) untilNextTickLocked() time.Duration {
	period := t.period
	minGap := t.period / 4
	if t.idle {
		period *= 2
	}
	if t.standby.On() {
		period = max(period, StandbyTick)
		t.slowed = true
	}
	return period + minGap - time.Duration((t.lastTick.UnixNano()+int64(minGap))%int64(period)) - time.Since(t.lastTick)
}

func (t *AlignedTicker) tick() {
	t.suspendSim.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()

	// Stop was called after the timer had fired.
	if t.timer == nil {
		return
	}
	t.lastTick = time.Now()
	t.timer.Reset(t.untilNextTickLocked())
	select {
	case t.ticks <- t.lastTick:
	default:
	}
}

// Stop ends the ticks.
func (t *AlignedTicker) Stop() {
	if t.standby != nil {
		t.standby.tickers.Delete(t)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
	}
}
