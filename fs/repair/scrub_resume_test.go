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

// failsOnce is a store in which the first read of one extent fails.
type failsOnce struct {
	blockstore.Mender
	id blockstore.ID
}

func (f *failsOnce) Examine(ctx context.Context, id blockstore.ID) (blockstore.ExtentHealth, error) {
	if id == f.id {
		f.id = blockstore.ID{}
		return blockstore.ExtentHealth{}, fault.New("examine", fault.Timeout, "the disk hangs")
	}
	return f.Mender.Examine(ctx, id)
}

// The first piece of the clone needs no read. Its last piece does, after the read that fails.
func TestInterruptedScrubAwaitsNoLaterRead(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, w := newRig(t, 1), placement.Layout{Copies: 1}
		first := r.file("a", w)
		between := r.file("b", placement.Layout{Copies: 1, UnitBlocks: 1})
		clone := r.file("c", w)
		r.mustWrite(first, 0, blocks(64, 1))
		r.mustWrite(between, 0, blocks(600, 2)) // more than one view
		r.do(meta.CloneRange{Src: first, Dst: clone, N: 64 * blockstore.Size})
		r.mustWrite(clone, 16*blockstore.Size, blocks(16, 3))
		r.stores[0].Rot(r.extents(first)[0].Span.Extent, 63)

		x := newScrubbed(r, repair.ScrubState{})
		x.Store = &failsOnce{r.stores[0], r.extents(clone)[1].Span.Extent}
		x.run(func() { time.Sleep(time.Hour) })
		if st := x.saved(); st.Passes != 1 || st.Found != 2 {
			t.Errorf("%+v", st)
		}
	})
}

func TestInterruptedScrubReadsAllOfAFarCopy(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, inos, _ := stripes(t, 6)
		far := r.join()
		second := placement.ShardOf(r.extents(inos[0])[0].Span.Extent, 1)
		r.do(meta.AddFarShards{Stripe: placement.ShardOf(second, 0), Peer: far})

		x := newScrubbed(r, repair.ScrubState{})
		x.Self = far
		x.Store = &failsOnce{r.stores[6], second}
		x.run(func() { time.Sleep(time.Hour) })
		if !slices.Contains(x.list(), second) {
			t.Errorf("the second shard is missing, but the scrub has found only %v", x.list())
		}
	})
}
