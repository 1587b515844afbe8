package main

import (
	"context"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"dfs/net/testenv"
)

// The daemon's heap is bounded more tightly than a Go program's, unless its environment says otherwise.
func TestHeapGrowthIsLimitedUnlessGOGCIsSet(t *testing.T) {
	before := debug.SetGCPercent(100)
	defer debug.SetGCPercent(before)
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	limitHeap(t.Context(), func(name string) (string, bool) { return "200", name == "GOGC" || name == "GOMEMLIMIT" })
	if got := debug.SetGCPercent(100); got != 100 {
		t.Errorf("%d although GOGC is set", got)
	}

	canceledCtx, cancel := context.WithCancel(t.Context())
	cancel() // no collection changes the first values
	limitHeap(canceledCtx, func(string) (string, bool) { return "", false })
	if got := debug.SetGCPercent(100); got != heapGrowth {
		t.Errorf("%d, not %d", got, heapGrowth)
	}
}

// The limit always leaves room for the collector. Buffers get little of it, and memory with pointers the full growth.
func TestMemoryLimitFollowsLiveHeap(t *testing.T) {
	for _, c := range []struct {
		live, scanned, limit int64 // MiB
		growth               int
	}{
		{0, 0, 80, heapGrowth},
		{40, 4, 84, 50},
		{120, 4, 174, 25},
		{120, 20, 184, 34},
		{1024, 800, 1560, 50},
		{4096, 1, 5144, 25},
	} {
		stats := heapStats{c.live << 20, c.scanned << 20}
		if stats.memoryLimit() != c.limit<<20 || stats.gcPercent() != c.growth {
			t.Errorf("%+v: a limit of %d MiB, a growth of %d", c, stats.memoryLimit()>>20, stats.gcPercent())
		}
	}
}

// The bounds follow each collection: up with a large buffer, and down again without it.
func TestMemoryLimitIsUpdatedAfterEachGC(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	limitHeap(ctx, func(string) (string, bool) { return "", false })
	const size = 256 << 20

	waitForLimit := func(above bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); debug.SetMemoryLimit(-1) > size != above; runtime.GC() {
			if time.Now().After(deadline) {
				t.Fatalf("the limit stays at %d MiB", debug.SetMemoryLimit(-1)>>20)
			}
		}
	}

	buffer := make([]byte, size)
	waitForLimit(true)
	runtime.KeepAlive(buffer)
	waitForLimit(false)
}
