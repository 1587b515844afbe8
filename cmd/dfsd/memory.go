package main

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"dfs/cmd/internal/host/peerconf"
)

// heapGrowth is the daemon's highest GOGC: the heap may grow by this percentage of the live heap between collections.
// Most of the live heap consists of buffers, caches and badger's arenas. They are large, few and without pointers, so a
// collection costs little. On three peers with a mix of writes, creates and copies, the collector takes 0.9 to 1.7 % of
// the processor time at 50. At 100, Go's default, it takes 0.4 to 0.9 %, and the heaps are a quarter larger.
const heapGrowth = 50

const (
	heapHeadroom = 24 << 20 // growth that is enough for a heap with few pointers
	heapLimitMin = 80 << 20 // memory that the runtime may always keep
	heapOverhead = 24 << 20 // stacks, partly used spans and the runtime's own memory
)

// heapStats is the result of a collection, in bytes.
type heapStats struct {
	liveBytes    int64
	scannedBytes int64 // the part with pointers, and the stacks
}

// headroom returns how much the heap may grow until the next collection. The work of a collection depends only on the
// scanned part. So memory without pointers, such as the buffers of a large write, adds less to the allowed growth. It
// still adds something, because otherwise a large heap on a busy machine would be collected all the time.
func (h heapStats) headroom() int64 {
	return min(h.liveBytes*heapGrowth/100, max(heapHeadroom, 2*h.scannedBytes, h.liveBytes/4))
}

// gcPercent returns headroom as a GOGC.
func (h heapStats) gcPercent() int {
	if h.headroom() == h.liveBytes*heapGrowth/100 {
		return heapGrowth
	}
	return int((100*h.headroom() + h.liveBytes - 1) / h.liveBytes)
}

// memoryLimit returns the memory that the runtime may keep.
func (h heapStats) memoryLimit() int64 {
	return max(heapLimitMin, h.liveBytes+h.headroom()+heapOverhead)
}

// limitHeap sets the growth and the runtime's memory limit, and again after each collection until ctx ends. The limit
// makes the runtime return the memory of a peak at once instead of after minutes. GOGC or GOMEMLIMIT in the daemon's
// environment take precedence.
func limitHeap(ctx context.Context, env peerconf.EnvLookup) {
	_, userSetGrowth := env("GOGC")
	_, userSetLimit := env("GOMEMLIMIT")
	if !userSetGrowth {
		debug.SetGCPercent(heapGrowth)
	}
	if !userSetLimit {
		debug.SetMemoryLimit(heapLimitMin)
	}

	afterCollections(ctx, func() {
		samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
		metrics.Read(samples)
		stats := heapStats{int64(samples[0].Value.Uint64()), int64(samples[1].Value.Uint64())}
		if !userSetGrowth {
			debug.SetGCPercent(stats.gcPercent())
		}
		if !userSetLimit {
			debug.SetMemoryLimit(stats.memoryLimit())
		}
	})
}

// afterCollections calls fn after each garbage collection, until ctx ends.
func afterCollections(ctx context.Context, fn func()) {
	// The object is unreachable at once, so the next collection runs its cleanup.
	runtime.AddCleanup(new(*byte), func(struct{}) {
		if ctx.Err() == nil {
			afterCollections(ctx, fn)
			fn()
		}
	}, struct{}{})
}
