package repair_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/fault"
)

// Three peers hold stripes of 2+1. One loses its disk, so no peer has room for its shards.
func TestShardsWithoutRoomAreNotFetched(t *testing.T) {
	const shards = 6
	r := newRig(t, 3)
	w := newWard(r, 0)
	w.rest(0)

	var reads atomic.Int64
	w.Read = func(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
		reads.Add(1)
		return r.pool.ReadStored(ctx, s, l, p)
	}
	w.Elsewhere = func(ctx context.Context, e extent.Extent) bool {
		has, _ := w.Intact(ctx, e.Holders()[0], e.Span.Extent)
		return has.Len() > 0
	}

	w.store.kind = fault.NoSpace
	for n := range shards {
		ino := r.file(fmt.Sprint(n), twoAndOne)
		r.mustWrite(ino, 0, blocks(64, byte(n)))
		r.convert(ino)
		e := r.extents(ino)[0]
		for i, p := range e.Location.Peers {
			if id := placement.ShardOf(e.Span.Extent, i); p == w.Self {
				r.stores[0].Lose(id)
				w.Suspect(id, ino)
			}
		}
		w.rest(0)
	}

	if h := w.Stats(); reads.Load() != 1 || h.Waiting != shards || h.UnreadableBytes != 0 {
		t.Fatalf("%d reads: %+v", reads.Load(), h)
	}

	w.store.kind = fault.Other
	w.rest(time.Minute)
	if w.Stats().Healed != shards {
		t.Errorf("with room: %+v", w.Stats())
	}
}
