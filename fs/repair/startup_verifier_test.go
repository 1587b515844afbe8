package repair_test

import (
	"context"
	"slices"
	"testing"

	"dfs/blockstore"
	blockmem "dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

func (r *repairRig) runStartupVerifier(i int) (lost, damaged int) {
	r.t.Helper()
	reports := 0
	verifier := repair.StartupVerifier{
		Self:    r.ids[i],
		View:    r.newestView,
		Store:   r.stores[i],
		Propose: r.propose,
		OnDamaged: func(meta.InodeExtentPair) {
			reports++
		},
	}
	lost, damaged, err := verifier.Run(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	if reports != damaged {
		r.t.Errorf("%d reports of %d damaged extents", reports, damaged)
	}
	return lost, damaged
}

// A peer that lost unsynced extents in a power cut removes itself as their holder, and repair copies them again.
func TestVerifyReportsExtentsLostInAPowerCut(t *testing.T) {
	r := newRig(t, 2)
	synced, lost := r.createFile("synced", placement.Layout{}), r.createFile("lost", placement.Layout{})
	first, second := make([]byte, 9*blockstore.Size), make([]byte, 5*blockstore.Size)
	first[0], second[0] = 1, 2
	r.mustWrite(synced, 0, first)
	for _, s := range r.stores {
		if err := s.Sync(ctx); err != nil {
			t.Fatal(err)
		}
	}

	r.mustWrite(lost, 0, second)
	r.stores[1].Crash()

	if n, damaged := r.runStartupVerifier(1); n != 1 || damaged != 0 {
		t.Fatalf("%d lost, %d damaged", n, damaged)
	}
	if n, damaged := r.runStartupVerifier(0); n != 0 || damaged != 0 {
		t.Fatalf("the peer that kept its power: %d lost, %d damaged", n, damaged)
	}

	if got := r.extents(lost)[0].Location.Peers; len(got) != 1 || got[0] != r.ids[0] {
		t.Fatalf("the lost file's layout is %v", got)
	}
	if got := r.extents(synced)[0].Location.Peers; len(got) != 2 {
		t.Fatalf("the synced file's layout is %v", got)
	}

	if restored, remaining := r.restoreCopies(); restored != 0 || remaining != 1 {
		t.Errorf("raised %d, left %d: the peer must still delete its old blocks, and would delete the copy",
			restored, remaining)
	}

	r.runUntilIdle()
	r.checkStoresMatchMaps(synced, lost)
	r.setAway(true, r.ids[0])
	r.requireContent(lost, second)
	r.requireContent(synced, first)
}

// One corrupt block must not cause the whole replica to be dropped, because it may be the last one.
func TestVerifyKeepsReplicaWithRottenBlock(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(9, 1))
	r.stores[1].Rot(r.extents(ino)[0].Span.Extent, 0)
	if lost, damaged := r.runStartupVerifier(1); lost != 0 || damaged != 0 {
		t.Errorf("%d lost, %d damaged", lost, damaged)
	}
	if got := r.extents(ino)[0].Location.Peers; len(got) != 2 {
		t.Errorf("the extent is on %v", got)
	}
}

// A peer with a read-only disk can still serve its unsynced data, so it withdraws only replicas that a reachable peer
// also has.
func TestVerifyKeepsTheOnlyReadableReplica(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(9, 1))
	existsElsewhere := false
	verifier := repair.StartupVerifier{
		Self:            r.ids[1],
		View:            r.newestView,
		Store:           blockmem.New(),
		Propose:         r.propose,
		ExistsElsewhere: func(context.Context, extent.Extent) bool { return existsElsewhere },
	}
	for _, existsElsewhere = range []bool{false, true} {
		lost, onlyHere, err := verifier.Run(ctx)
		if err != nil || (lost == 1) != existsElsewhere || (onlyHere == 1) == existsElsewhere {
			t.Errorf("other peer there: %v: %d lost, %d only here, %v", existsElsewhere, lost, onlyHere, err)
		}
		if got := r.extents(ino)[0].Location.Peers; (len(got) == 1) != existsElsewhere {
			t.Errorf("other peer there: %v: the extent is on %v", existsElsewhere, got)
		}
	}
}

// Another mount can overwrite part of a lost extent just before the peer withdraws it. The map then still lists the
// peer for the remainder.
func TestVerifyWithdrawsLostReplicaDespiteConcurrentWrite(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(9, 1))
	r.stores[1].Crash()

	r.beforeOp = func(meta.Op) {
		r.beforeOp = nil
		r.mustWrite(ino, 4*blockstore.Size, testBlocks(1, 2))
	}
	if lost, damaged := r.runStartupVerifier(1); lost != 2 || damaged != 0 {
		t.Errorf("%d lost, %d damaged", lost, damaged)
	}

	for _, e := range r.extents(ino) {
		if _, err := readStored(r.stores[1], e); (err == nil) != slices.Contains(e.Location.Peers, r.ids[1]) {
			t.Errorf("%v is on %v, and on the peer: %v", e.Span, e.Location.Peers, err)
		}
	}
}

// An extent that all peers have lost is reported and stays in the map. A read of it fails, and overwriting heals it.
func TestVerifyReportsExtentLostOnAllPeers(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{})
	r.mustWrite(ino, 0, make([]byte, 3*blockstore.Size))
	r.stores[0].Crash()
	if lost, damaged := r.runStartupVerifier(0); lost != 0 || damaged != 1 {
		t.Fatalf("%d lost, %d damaged", lost, damaged)
	}
	r.mustWrite(ino, 0, make([]byte, 3*blockstore.Size))
	r.requireContent(ino, make([]byte, 3*blockstore.Size))
}

// A replica that a power cut has lost is also withdrawn if the commit became stable while the peer was away. That
// includes a clone that was made meanwhile.
func TestVerifyChecksCommitsSettledDuringAbsence(t *testing.T) {
	for _, powerCut := range []bool{true, false} {
		r := newRig(t, 2)
		ino, copied := r.createFile("f", placement.Layout{}), r.createFile("copy", placement.Layout{})
		r.mustWrite(ino, 0, testBlocks(5, 1))
		if powerCut {
			r.stores[1].Crash()
		}

		r.setAway(true, r.ids[1])
		r.settle()
		r.mustApply(meta.CloneRange{Src: ino, Dst: copied, N: 5 * blockstore.Size})
		r.settle()
		r.setAway(false, r.ids[1])

		if lost, damaged := r.runStartupVerifier(1); (lost == 2) != powerCut || damaged != 0 {
			t.Errorf("power cut %v: %d lost, %d damaged", powerCut, lost, damaged)
		}

		r.runUntilIdle()
		r.checkStoresMatchMaps(ino, copied)
		v := r.metaView()
		defer v.Close()
		if missed, err := v.Missed(r.ids[1], 0, 2); len(missed) > 0 || err != nil {
			t.Errorf("power cut %v: %v is checked again (%v)", powerCut, missed, err)
		}
	}
}
