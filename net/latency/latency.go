// Package latency counts how long requests take, in classes, for the histograms of the metrics. It also estimates
// delays, and stretches time limits by them (DESIGN.md).
package latency

import (
	"sync/atomic"
	"time"
)

// Steps are the upper ends of the classes. What takes longer falls into one more.
var Steps = [...]time.Duration{100 * time.Microsecond, time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond,
	time.Second, 10 * time.Second}

// Histogram counts requests. The zero value is ready. Its methods cost some nanoseconds and may be called concurrently.
type Histogram struct {
	spent atomic.Int64 // nanoseconds in all
	slots [len(Steps) + 1]atomic.Uint64
}

// Observe counts one request.
func (h *Histogram) Observe(d time.Duration) {
	h.spent.Add(int64(d))
	slot := 0
	for slot < len(Steps) && d > Steps[slot] {
		slot++
	}
	h.slots[slot].Add(1)
}

// Stats are the counts of a Histogram.
type Stats struct {
	Spent time.Duration
	Slots [len(Steps) + 1]uint64 // requests by the time that they took
}

// Stats returns the counts until now.
func (h *Histogram) Stats() Stats {
	f := Stats{Spent: time.Duration(h.spent.Load())}
	for i := range h.slots {
		f.Slots[i] = h.slots[i].Load()
	}
	return f
}

// Count returns the number of requests.
func (s Stats) Count() (n uint64) {
	for _, slot := range s.Slots {
		n += slot
	}
	return n
}
