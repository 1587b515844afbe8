package repair_test

import (
	"context"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	blockmem "dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/fs/repair"
)

// returning is a store whose disk misses deletes.
type returning struct {
	*blockmem.Store
	kept int
}

func (*returning) Delete(context.Context, ...blockstore.Span) error { return nil }
func (s *returning) Keep(context.Context, ...blockstore.ID) error   { s.kept++; return nil }

func (s *returning) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	c, err := s.Examine(ctx, id)
	return c.Live, err
}

// A peer gives up the replicas of a missing disk. The other peer fails, and the disk comes back with the last copies.
func TestReturnedDiskHasTheLastCopy(t *testing.T) {
	for _, removed := range []bool{false, true} {
		r := newRig(t, 2)
		ino, lost, data := r.file("f", placement.Layout{}), r.file("lost", placement.Layout{}), blocks(40, 1)
		r.mustWrite(ino, 0, data)
		r.mustWrite(lost, 0, blocks(3, 2))
		r.quiet()
		store := &returning{Store: r.stores[0]}
		store.Lose(r.extents(lost)[0].Span.Extent)
		r.drops[0].Store = store
		live := r.claims[0].Live
		r.claims[0].Live = func(context.Context, blockstore.ID) (blockset.Set, error) { return nil, nil }
		r.claims[0].Survey()
		if n := r.claimed(0); n != 2 {
			t.Fatalf("%d replicas were given up", n)
		}
		r.claims[0].Live = live
		x := repair.Reclaimer{Self: r.ids[0], View: r.newest, Store: store, Propose: r.propose}
		pass := func(when string, want, wantLater int) {
			t.Helper()
			n, later, err := x.Pass(ctx, r.view())
			if n != want || later != wantLater || store.kept != n || err != nil {
				t.Fatalf("%s: %d reclaimed, %d kept, %d for later, %v", when, n, store.kept, later, err)
			}
		}
		pass("while the other peer is there", 0, 1)
		if r.setAway(true, r.ids[1]); removed {
			r.remove(r.ids[1])
		}
		pass("before the delete is confirmed", 0, 1)
		r.settle()
		r.settle()
		if r.below() == 0 {
			t.Fatal("no copy seems to be missing, so the disk would carry out its deletes")
		}
		pass("afterwards", 1, 0)
		r.same(ino, data)
	}
}
