// Package latency counts how long requests take, in classes, for the histograms of the metrics. It also estimates
// delays, and stretches time limits by them (DESIGN.md).
package latency

import (
	"sync/atomic"
	"time"
)

// BucketBounds are the upper ends of the classes. What takes longer falls into one more.
var BucketBounds = [...]time.Duration{100 * time.Microsecond, time.Millisecond, 10 * time.Millisecond,
	100 * time.Millisecond, time.Second, 10 * time.Second}

// Histogram counts requests. The zero value is ready. Its methods cost some nanoseconds and may be called concurrently.
type Histogram struct {
	totalNanos atomic.Int64 // nanoseconds in all
	buckets    [len(BucketBounds) + 1]atomic.Uint64
}

// Observe counts one request.
func (h *Histogram) Observe(d time.Duration) {
	h.totalNanos.Add(int64(d))
	bucket := 0
	for bucket < len(BucketBounds) && d > BucketBounds[bucket] {
		bucket++
	}
	h.buckets[bucket].Add(1)
}

// Stats are the counts of a Histogram.
type Stats struct {
	Spent time.Duration
	Slots [len(BucketBounds) + 1]uint64 // requests by the time that they took
}

// Stats returns the counts until now.
func (h *Histogram) Stats() Stats {
	stats := Stats{Spent: time.Duration(h.totalNanos.Load())}
	for i := range h.buckets {
		stats.Slots[i] = h.buckets[i].Load()
	}
	return stats
}

// Count returns the number of requests.
func (s Stats) Count() (n uint64) {
	for _, slot := range s.Slots {
		n += slot
	}
	return n
}
