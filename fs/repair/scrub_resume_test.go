package repair_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// failOnceStore is a store in which the first read of one extent fails.
type failOnceStore struct {
	blockstore.Mender
	id blockstore.ID
}

func (f *failOnceStore) Examine(ctx context.Context, id blockstore.ID) (blockstore.ExtentHealth, error) {
	if id == f.id {
		f.id = blockstore.ID{}
		return blockstore.ExtentHealth{}, fault.New("examine", fault.Timeout, "the disk hangs")
	}
	return f.Mender.Examine(ctx, id)
}

// The first piece of the clone needs no read. Its last piece does, after the read that fails.
func TestInterruptedScrubStillFindsRotInClone(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, layout := newRig(t, 1), placement.Layout{Copies: 1}
		first := r.createFile("a", layout)
		between := r.createFile("b", placement.Layout{Copies: 1, UnitBlocks: 1})
		clone := r.createFile("c", layout)
		r.mustWrite(first, 0, testBlocks(64, 1))
		r.mustWrite(between, 0, testBlocks(600, 2)) // more than one view
		r.mustApply(meta.CloneRange{Src: first, Dst: clone, N: 64 * blockstore.Size})
		r.mustWrite(clone, 16*blockstore.Size, testBlocks(16, 3))
		r.stores[0].Rot(r.extents(first)[0].Span.Extent, 63)

		scrub := newScrubFixture(r, repair.ScrubState{})
		scrub.Store = &failOnceStore{r.stores[0], r.extents(clone)[1].Span.Extent}
		scrub.runDuring(func() { time.Sleep(time.Hour) })
		if st := scrub.lastSavedState(); st.Passes != 1 || st.Found != 2 {
			t.Errorf("%+v", st)
		}
	})
}

func TestInterruptedScrubReadsAllOfAFarCopy(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, inos, _ := newStripedRig(t, 6)
		farPeer := r.addMember()
		secondShard := placement.ShardOf(r.extents(inos[0])[0].Span.Extent, 1)
		r.mustApply(meta.AddFarShards{Stripe: placement.ShardOf(secondShard, 0), Peer: farPeer})

		scrub := newScrubFixture(r, repair.ScrubState{})
		scrub.Self = farPeer
		scrub.Store = &failOnceStore{r.stores[6], secondShard}
		scrub.runDuring(func() { time.Sleep(time.Hour) })
		if !slices.Contains(scrub.suspects(), secondShard) {
			t.Errorf("the second shard is missing, but the scrub has found only %v", scrub.suspects())
		}
	})
}
