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
		r := newFixture(t, 3*pageBytes)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		write := func(s blockstore.Span, loosely bool) {
			r.AddWritten(t.Context(), s, peerBytes(s), loosely)
			r.storeQueued(ended)
		}
		pinned, oversized := span(1, 0, 7), span(2, 0, 14)
		saved, orphaned, read := span(3, 0, 7), span(4, 0, 7), span(5, 0, 7)

		r.Hold(pinned.Extent)
		r.HoldLoosely(oversized.Extent)
		r.addSpans(pinned, oversized, read)
		write(span(6, 0, 7), true)
		if !r.readHits(oversized) {
			t.Error("a read or a loose write has evicted a loose hold")
		}

		write(saved, false)
		write(orphaned, false)
		r.addSpans(read)
		if r.ensureCached(oversized) != ErrFull || !r.readHits(saved) || !r.readHits(orphaned) ||
			len(r.Unverified()) == 0 {
			t.Error("written extents do not come before loose holds and reads")
		}

		r.Hold(saved.Extent)
		if r.ensureCached(saved) != nil || !r.isVerified(saved) || r.fetched.Load() != 0 {
			t.Error("a written extent is not kept without a fetch")
		}

		for i := range byte(10) {
			write(span(10+i, 0, 7), false)
		}
		time.Sleep(pinWaitMax)
		r.addSpans(read)
		if !r.readHits(read) || !r.readHits(pinned) || !r.readHits(saved) {
			t.Error("bulk writes have evicted a hold, or keep their room")
		}
	})
}

func TestStalledDiskDelaysOnlyOneWrite(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(t, 1<<30)
		began := time.Now()
		data := make([]byte, blockstore.Size)
		for i := range cap(r.fillQueue) + 5 {
			s := blockstore.Span{Extent: blockstore.ID{byte(i), byte(i >> 8)}, Count: 1}
			r.AddWritten(t.Context(), s, data, false)
		}
		if took := time.Since(began); took != queueTimeout {
			t.Errorf("the writes have waited for %v", took)
		}
	})
}
