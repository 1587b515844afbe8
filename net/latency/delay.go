package latency

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Usual is the longest delay for which the time limits of dfs are made.
	Usual = 200 * time.Millisecond
	// StretchMax is the most by which ScaleTimeout multiplies a time limit.
	StretchMax = 10

	seconds = 16              // a DelayEstimator remembers so many seconds with measurements
	often   = 4               // a delay counts if it was reached in so many of them
	forget  = 3 * time.Minute // without measurements; longer than the stretched wait of a mount that is cut off
)

// ScaleTimeout returns a time limit for a machine or link with this delay. Up to the usual delay that is the limit
// itself. Beyond, it grows in proportion.
func ScaleTimeout(limit, delay time.Duration) time.Duration {
	if delay <= Usual {
		return limit
	}
	stretched := float64(limit) * float64(min(delay, StretchMax*Usual)) / float64(Usual)
	return time.Duration(min(stretched, 1<<62))
}

// Unscaled is the default of options that stretch time limits.
func Unscaled(limit time.Duration) time.Duration { return limit }

// DelayEstimator estimates the delay that a machine or link often has. It ignores single pauses, however long: a
// machine that was frozen once is not slow. The zero value is ready. Its methods may be called concurrently, with times
// of one clock.
type DelayEstimator struct {
	estimate, measured atomic.Int64

	mu      sync.Mutex
	longest [seconds]time.Duration // of each second, the newest first
}

// Observe records a delay that has ended now.
func (d *DelayEstimator) Observe(now, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch last := time.Duration(d.measured.Swap(int64(now))); {
	case now-last > forget:
		clear(d.longest[:])
	case now/time.Second != last/time.Second:
		copy(d.longest[1:], d.longest[:])
		d.longest[0] = 0
	case took <= d.longest[0]:
		return
	}
	d.longest[0] = took
	sorted := d.longest
	slices.Sort(sorted[:])
	d.estimate.Store(int64(min(sorted[seconds-often], StretchMax*Usual)))
}

// Estimate returns the estimate. It is at most StretchMax times Usual.
func (d *DelayEstimator) Estimate(now time.Duration) time.Duration {
	if now-time.Duration(d.measured.Load()) > forget {
		return 0
	}
	return time.Duration(d.estimate.Load())
}
