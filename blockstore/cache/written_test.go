package cache

import (
	"context"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/net/clock/clocktest"
)

func TestWrittenExtentsStayCachedUntilPinOrTimeout(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newFixture(t, 3*pageBytes)
		canceledCtx, cancel := context.WithCancel(t.Context())
		cancel()
		writeSpan := func(s blockstore.Span, loosely bool) {
			f.AddWritten(t.Context(), s, peerBytes(s), loosely)
			f.storeQueued(canceledCtx)
		}
		pinned, oversized := span(1, 0, 7), span(2, 0, 14)
		saved, orphaned, readOnly := span(3, 0, 7), span(4, 0, 7), span(5, 0, 7)

		f.Hold(pinned.Extent)
		f.HoldLoosely(oversized.Extent)
		f.addSpans(pinned, oversized, readOnly)
		writeSpan(span(6, 0, 7), true)
		if !f.readIsHit(oversized) {
			t.Error("a read or a loose write has evicted a loose hold")
		}

		writeSpan(saved, false)
		writeSpan(orphaned, false)
		f.addSpans(readOnly)
		if f.ensureCached(oversized) != ErrFull || !f.readIsHit(saved) || !f.readIsHit(orphaned) ||
			len(f.Unverified()) == 0 {
			t.Error("written extents do not come before loose holds and reads")
		}

		f.Hold(saved.Extent)
		if f.ensureCached(saved) != nil || !f.isVerified(saved) || f.fetchedBlocks.Load() != 0 {
			t.Error("a written extent is not kept without a fetch")
		}

		for i := range byte(10) {
			writeSpan(span(10+i, 0, 7), false)
		}
		time.Sleep(pinWaitMax)
		f.addSpans(readOnly)
		if !f.readIsHit(readOnly) || !f.readIsHit(pinned) || !f.readIsHit(saved) {
			t.Error("bulk writes have evicted a hold, or keep their room")
		}
	})
}

func TestStalledDiskDelaysOnlyOneWrite(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newFixture(t, 1<<30)
		start := time.Now()
		data := make([]byte, blockstore.Size)
		for i := range cap(f.fillQueue) + 5 {
			s := blockstore.Span{Extent: blockstore.ID{byte(i), byte(i >> 8)}, Count: 1}
			f.AddWritten(t.Context(), s, data, false)
		}
		if took := time.Since(start); took != queueTimeout {
			t.Errorf("the writes have waited for %v", took)
		}
	})
}
