package repair_test

import (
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

// Clones are repaired together: the second file reuses the new replicas of the first, and no data is copied for it.
func TestRepairKeepsClonesSharingTheirExtent(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, 1)
		a, b := r.createFile("a", placement.Layout{}), r.createFile("b", placement.Layout{})
		data := testBlocks(16, 3)
		r.mustWrite(a, 0, data)
		r.mustApply(meta.CloneRange{Src: a, Dst: b, N: int64(len(data))})

		r.addMember()
		if restored, remaining := r.restoreCopies(); restored != 2 || remaining != 0 {
			t.Fatalf("%d raised, %d left", restored, remaining)
		}
		extentsA, extentsB := r.extents(a), r.extents(b)
		if len(extentsA) != 1 || len(extentsB) != 1 || extentsA[0].Span != extentsB[0].Span ||
			len(extentsA[0].Location.Peers) != 2 || len(extentsB[0].Location.Peers) != 2 {
			t.Fatalf("%+v and %+v", extentsA, extentsB)
		}

		r.mustApply(meta.Unlink{Dir: meta.Root, Name: "a"})
		r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{a}})
		r.requireContent(b, data)
		r.checkStoresMatchMaps(b)
	})
}

// A part of a shared extent must not be copied as if it were the whole extent. It is written as a new one.
func TestRepairRestoresPartlySharedExtent(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, 1)
		a, b := r.createFile("a", placement.Layout{}), r.createFile("b", placement.Layout{})
		data := testBlocks(16, 3)
		r.mustWrite(a, 0, data)
		r.mustApply(meta.CloneRange{Src: a, Dst: b, N: 8 * blockstore.Size})

		r.addMember()
		for r.extentsBelowTarget() > 0 {
			if restored, _ := r.restoreCopies(); restored == 0 {
				t.Fatal("nothing was raised")
			}
		}

		r.requireContent(a, data)
		r.requireContent(b, data[:8*blockstore.Size])
		stop := r.startPool()
		r.settle()
		time.Sleep(time.Minute)
		stop()
		r.checkStoresMatchMaps(a, b)
	})
}

// The sweep spares an extent whose file is gone if another file shares it.
func TestSweepKeepsExtentsThatCloneStillUses(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, 2)
		a, b := r.createFile("a", placement.Layout{}), r.createFile("b", placement.Layout{})
		data := testBlocks(16, 5)
		r.mustWrite(a, 0, data)
		r.settle()

		r.mustApply(meta.CloneRange{Src: a, Dst: b, SrcOff: 4 * blockstore.Size, N: 4 * blockstore.Size})
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: "a"})
		r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{a}})
		r.settle()
		r.endSession()
		r.sweepAll()

		r.requireContent(b, data[4*blockstore.Size:8*blockstore.Size])
		v := r.metaView()
		defer v.Close()
		id := r.extents(b)[0].Span.Extent
		if list, err := v.Shared(id); err != nil || len(list) != 2 ||
			!slices.ContainsFunc(list, func(h meta.PeerBlocks) bool { return h.Blocks.Len() == 4 }) {
			t.Fatal(list, err)
		}
	})
}

// The shared part of an extent is healed even if the file that it was written for is gone, and only on the peers that
// should hold it. A store that accepts no bytes is removed from the layouts of all files.
func TestSharedReplicasAreHealed(t *testing.T) {
	r := newRig(t, 2)
	a, b, c := r.createFile("a", placement.Layout{Copies: 2}), r.createFile("b", placement.Layout{Copies: 2}),
		r.createFile("c", placement.Layout{Copies: 2})
	data := testBlocks(32, 1)
	r.mustWrite(a, 0, data)
	id := r.extents(a)[0].Span.Extent
	r.mustApply(meta.CloneRange{Src: a, Dst: b, SrcOff: 8 * blockstore.Size, N: 16 * blockstore.Size})
	r.mustApply(meta.CloneRange{Src: b, Dst: c, N: 4 * blockstore.Size})
	r.mustApply(meta.Unlink{Dir: meta.Root, Name: "a"})
	r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{a}})

	r.stores[0].Rot(id, 9)
	r.stores[0].Rot(id, 20)
	healer := newHealer(r, 0)
	healer.Suspect(id, 0)
	healer.advanceUntilIdle(0)
	healer.requireEvents(repair.Rotten, repair.Healed)
	healer.requireReadable(b)
	healer.requireReadable(c)

	r.stores[0].Rot(id, 10)
	healer.store.failKind = fault.NoSpace
	healer.Suspect(id, 0)
	healer.advanceUntilIdle(0)
	healer.requireEvents(repair.Rotten, repair.Healed, repair.Rotten, repair.Retired)
	for _, ino := range []meta.Ino{b, c} {
		if holders := r.extents(ino)[0].Location.Peers; !slices.Equal(holders, r.ids[1:]) {
			t.Fatalf("inode %d is at %v", ino, holders)
		}
	}
	r.requireContent(b, data[8*blockstore.Size:24*blockstore.Size])
}
