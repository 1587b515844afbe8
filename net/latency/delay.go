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
	// ScaleMax is the most by which ScaleTimeout multiplies a time limit.
	ScaleMax = 10

	windowSeconds  = 16              // a DelayEstimator remembers this number of seconds with measurements
	minOccurrences = 4               // a delay counts if it was reached in this number of them
	forgetAfter    = 3 * time.Minute // without measurements; longer than the stretched wait of a mount that is cut off
)

// ScaleTimeout returns a time limit for a machine or link with this delay. Up to the usual delay that is the limit
// itself. Beyond, it grows in proportion.
func ScaleTimeout(limit, delay time.Duration) time.Duration {
	if delay <= Usual {
		return limit
	}
	stretched := float64(limit) * float64(min(delay, ScaleMax*Usual)) / float64(Usual)
	return time.Duration(min(stretched, 1<<62))
}

// Unscaled is the default of options that stretch time limits.
func Unscaled(limit time.Duration) time.Duration { return limit }

// DelayEstimator estimates the delay that a machine or link often has. It ignores single pauses, however long: a
// machine that was frozen once is not slow. The zero value is ready. Its methods may be called concurrently, with times
// of one clock.
type DelayEstimator struct {
	estimate, measuredAt atomic.Int64

	mu           sync.Mutex
	maxPerSecond [windowSeconds]time.Duration // of each second, the newest first
}

// Observe records a delay that has ended now.
func (d *DelayEstimator) Observe(now, delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch last := time.Duration(d.measuredAt.Swap(int64(now))); {
	case now-last > forgetAfter:
		clear(d.maxPerSecond[:])
	case now/time.Second != last/time.Second:
		copy(d.maxPerSecond[1:], d.maxPerSecond[:])
		d.maxPerSecond[0] = 0
	case delay <= d.maxPerSecond[0]:
		return
	}
	d.maxPerSecond[0] = delay
	sorted := d.maxPerSecond
	slices.Sort(sorted[:])
	d.estimate.Store(int64(min(sorted[windowSeconds-minOccurrences], ScaleMax*Usual)))
}

// Estimate returns the estimate. It is at most ScaleMax times Usual.
func (d *DelayEstimator) Estimate(now time.Duration) time.Duration {
	if now-time.Duration(d.measuredAt.Load()) > forgetAfter {
		return 0
	}
	return time.Duration(d.estimate.Load())
}
