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

// Three peers hold 2+1 stripes. One loses its disk, and no peer has space for its shards.
func TestShardsWithoutRoomAreNotFetched(t *testing.T) {
	const shards = 6
	r := newRig(t, 3)
	healer := newHealer(r, 0)
	healer.advanceUntilIdle(0)

	var reads atomic.Int64
	healer.Read = func(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
		reads.Add(1)
		return r.pool.ReadStored(ctx, s, l, p)
	}
	healer.ExistsElsewhere = func(ctx context.Context, e extent.Extent) bool {
		intact, _ := healer.IntactBlocks(ctx, e.Holders()[0], e.Span.Extent)
		return intact.Len() > 0
	}

	healer.store.failKind = fault.NoSpace
	for n := range shards {
		ino := r.createFile(fmt.Sprint(n), twoPlusOneStripe)
		r.mustWrite(ino, 0, testBlocks(64, byte(n)))
		r.convert(ino)
		e := r.extents(ino)[0]
		for i, p := range e.Location.Peers {
			if id := placement.ShardOf(e.Span.Extent, i); p == healer.Self {
				r.stores[0].Lose(id)
				healer.Suspect(id, ino)
			}
		}
		healer.advanceUntilIdle(0)
	}

	if stats := healer.Stats(); reads.Load() != 1 || stats.Waiting != shards || stats.UnreadableBytes != 0 {
		t.Fatalf("%d reads: %+v", reads.Load(), stats)
	}

	healer.store.failKind = fault.Other
	healer.advanceUntilIdle(time.Minute)
	if healer.Stats().Healed != shards {
		t.Errorf("with room: %+v", healer.Stats())
	}
}
