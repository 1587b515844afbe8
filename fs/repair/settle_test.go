package repair_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"dfs/blockstore/faulty"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (r *repairRig) hasUnsyncedCommits() bool {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	_, found, err := v.UnsyncedCommits()
	if err != nil {
		r.t.Fatal(err)
	}
	return found
}

// pendingDeletes returns the number of spans that a peer must still delete.
func (r *repairRig) pendingDeletes(id cluster.PeerID) (n int) {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	list, err := v.FreedFor(id, 0, 1<<20)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, f := range list {
		n += len(f.Spans)
	}
	return n
}

func TestSettleNeedsTheSyncOfEveryPeer(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(1, 1))
	r.settle()
	r.mustWrite(ino, 0, testBlocks(1, 2))
	index := r.logIndex()

	report := func(i int, synced uint64) repair.PeerSyncWatermarks {
		return repair.PeerSyncWatermarks{Peer: r.ids[i], Synced: synced}
	}
	for _, tc := range []struct {
		name       string
		reports    []repair.PeerSyncWatermarks
		absent     []cluster.PeerID
		wantSynced bool
	}{
		{"no reports", nil, nil, false},
		{"no peer has synced", []repair.PeerSyncWatermarks{report(0, index-1), report(1, index-1)}, nil, false},
		{"one synced, the other lags", []repair.PeerSyncWatermarks{report(0, index), report(1, index-1)}, nil, false},
		{"one synced, the other is silent", []repair.PeerSyncWatermarks{report(0, index)}, nil, false},
		{"all are absent", nil, r.ids, false},
		{"one synced, the other is absent", []repair.PeerSyncWatermarks{report(0, index)}, r.ids[1:], true},
	} {
		before := r.logIndex()
		if err := r.Settle(ctx, tc.reports, tc.absent); err != nil {
			t.Fatal(err)
		}
		if r.hasUnsyncedCommits() == tc.wantSynced {
			t.Errorf("%s: unsynced is %v", tc.name, r.hasUnsyncedCommits())
		}
		if !tc.wantSynced && r.logIndex() != before {
			t.Errorf("%s: an op that settles nothing was proposed", tc.name)
		}
		if !tc.wantSynced && r.pendingDeletes(r.ids[0]) != 0 {
			t.Errorf("%s: the replaced extents were freed", tc.name)
		}
	}

	if r.pendingDeletes(r.ids[0]) != 1 || r.pendingDeletes(r.ids[1]) != 1 {
		t.Error("the replaced extents were not freed on both peers, including the absent one")
	}
}

// The stores keep both versions of a file until the new one is stable.
func TestOldVersionStaysUntilTheNewOneIsStable(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(2, 1))
	r.settle()
	old := r.extents(ino)[0]
	r.mustWrite(ino, 0, testBlocks(2, 2))

	for i := range r.deleters {
		if _, err := r.deleters[i].DeleteFreed(ctx, r.logIndex()); err != nil {
			t.Fatal(err)
		}
		if _, err := readStored(r.stores[i], old); err != nil {
			t.Fatal(err)
		}
	}

	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)
}

func TestDeletedSpansAreForgotten(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	for i := range 5 {
		r.mustWrite(ino, 0, testBlocks(3, byte(i)))
		r.settle()
	}
	r.runUntilIdle()
	if r.pendingDeletes(r.ids[0])+r.pendingDeletes(r.ids[1]) != 0 {
		t.Fatal("freed spans are still recorded")
	}
	r.checkStoresMatchMaps(ino)
}

// An absent peer deletes the blocks that were freed meanwhile when it is back.
func TestAbsentPeerDeletesFreedBlocksLater(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(3, 1))
	r.settle()

	r.setAway(true, r.ids[1])
	r.mustWrite(ino, 0, testBlocks(3, 2))
	r.runUntilIdle()
	if r.pendingDeletes(r.ids[1]) != 1 || r.pendingDeletes(r.ids[0]) != 0 {
		t.Fatalf("%d, %d", r.pendingDeletes(r.ids[0]), r.pendingDeletes(r.ids[1]))
	}

	r.setAway(false, r.ids[1])
	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)
	r.requireContent(ino, testBlocks(3, 2))
}

func TestFreedBlocksAreDeletedOnlyAfterRelease(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1})
	var freeIndexes []uint64
	for i := range 4 {
		r.mustWrite(ino, 0, testBlocks(1, byte(i)))
		if err := r.Settle(ctx, []repair.PeerSyncWatermarks{{Peer: r.ids[0], Synced: r.logIndex()}}, nil); err != nil {
			t.Fatal(err)
		}
		freeIndexes = append(freeIndexes, r.logIndex())
	}

	deleter := r.restartedDeleter(0)
	for k := 1; k < len(freeIndexes); k++ { // the first write replaced nothing
		before := len(r.storedBlocks(0))
		if deletedUpTo, err := deleter.DeleteFreed(ctx, freeIndexes[k]-1); err != nil ||
			deletedUpTo != freeIndexes[k]-1 || len(r.storedBlocks(0)) != before {
			t.Fatalf("done %d, %d extents, %v", deletedUpTo, len(r.storedBlocks(0)), err)
		}
		if deletedUpTo, err := deleter.DeleteFreed(ctx, freeIndexes[k]); err != nil || deletedUpTo != freeIndexes[k] ||
			len(r.storedBlocks(0)) != before-1 {
			t.Fatalf("done %d, %d extents of %d, %v", deletedUpTo, len(r.storedBlocks(0)), before, err)
		}
	}
}

// restartedDeleter returns the FreedBlockDeleter of a restarted peer.
func (r *repairRig) restartedDeleter(i int) *repair.FreedBlockDeleter {
	return &repair.FreedBlockDeleter{Self: r.ids[i], View: r.newestView, Store: r.faultyStores[i]}
}

// Deletions that failed, or may not survive a power cut, are not reported as done. A restarted peer begins again.
func TestFailedDeletionIsRepeated(t *testing.T) {
	for _, method := range []faulty.Method{faulty.Delete, faulty.Sync} {
		r := newRig(t, 1)
		ino := r.createFile("f", placement.Layout{Copies: 1})
		r.mustWrite(ino, 0, testBlocks(2, 1))
		if err := r.stores[0].Sync(ctx); err != nil {
			t.Fatal(err)
		}
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: "f"})
		r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{ino}})
		index := r.logIndex()

		deleter := r.restartedDeleter(0)
		r.faultyStores[0].Set(faulty.Rule{Method: method, Count: 1, Err: fault.New("no", fault.Other, "no")})
		if deletedUpTo, err := deleter.DeleteFreed(ctx, index); !errors.Is(err, fault.Other) || deletedUpTo >= index {
			t.Fatalf("%v failed, done %d: %v", method, deletedUpTo, err)
		}

		if method == faulty.Sync {
			r.stores[0].Crash()
			if len(r.storedBlocks(0)) != 1 {
				t.Fatal("the crash undid no deletion")
			}
			deleter = r.restartedDeleter(0)
		}

		if deletedUpTo, err := deleter.DeleteFreed(ctx, index); err != nil || deletedUpTo != index ||
			len(r.storedBlocks(0)) != 0 {
			t.Fatalf("%v: done %d: %v", method, deletedUpTo, err)
		}
		r.stores[0].Crash()
		if len(r.storedBlocks(0)) != 0 {
			t.Fatal("blocks that were reported as deleted came back")
		}
	}
}

func TestOrphanIsReapedOnceClosedOnAllMounts(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(2, 1))
	r.settle()
	r.mustApply(meta.Unlink{Dir: meta.Root, Name: "f"})

	fileExists := func() bool {
		v := r.metaView()
		defer v.Close()
		_, err := v.Stat(ino)
		return err == nil
	}

	sessions := []uint64{1, 2}
	reap := func(reports ...repair.PeerSyncWatermarks) {
		t.Helper()
		if err := r.ReapOrphans(ctx, reports, sessions); err != nil {
			t.Fatal(err)
		}
	}

	seenIndex := r.logIndex()
	reap() // sees the orphan
	firstReport := repair.PeerSyncWatermarks{Session: 1, Acked: seenIndex + 9}
	for _, tc := range []struct {
		name          string
		secondReports []repair.PeerSyncWatermarks
	}{
		{"a session has not reported", nil},
		{"the report of a session is too old", []repair.PeerSyncWatermarks{{Session: 2, Acked: seenIndex - 1}}},
	} {
		reap(append(tc.secondReports, firstReport)...)
		if !fileExists() {
			t.Fatal("reaped although " + tc.name)
		}
	}

	reap(firstReport, repair.PeerSyncWatermarks{Session: 2, Acked: seenIndex, OpenOrphans: []meta.Ino{ino}})
	if !fileExists() {
		t.Fatal("reaped although it is open")
	}

	for range 2 { // seen again, then reaped
		reap(firstReport, repair.PeerSyncWatermarks{Session: 2, Acked: r.logIndex()})
	}
	if fileExists() {
		t.Fatal("not reaped")
	}
	r.runUntilIdle()
	r.checkStoresMatchMaps()
}

// Orphans that stay open for ever do not block the others.
func TestHeldOrphansDoNotStarveOthers(t *testing.T) {
	const n = 1200
	r := newRig(t, 1)
	var held []meta.Ino
	for i := range n {
		name := fmt.Sprint(i)
		ino := r.createFile(name, twoCopies)
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: name})
		if i < n-10 {
			held = append(held, ino)
		}
	}

	for range 10 {
		reports := []repair.PeerSyncWatermarks{{Session: 1, Acked: r.logIndex(), OpenOrphans: held}}
		if err := r.ReapOrphans(ctx, reports, []uint64{1}); err != nil {
			t.Fatal(err)
		}
	}

	v := r.metaView()
	defer v.Close()
	list, err := v.Orphans(0, n+1)
	if err != nil || len(list) != len(held) {
		t.Fatalf("%d orphans, %d are held, %v", len(list), len(held), err)
	}
}

func TestTruncationsAreTrimmed(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1, UnitBlocks: 1})
	for i := range 3 {
		r.mustWrite(ino, int64(i)*1000*512, testBlocks(1000, byte(i)))
	}

	r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: 700})
	r.runUntilIdle()
	if n := r.stat(ino); n.Blocks != 2 {
		t.Fatalf("%d blocks are held", n.Blocks)
	}
	r.requireContent(ino, testBlocks(2, 0)[:700])
	r.checkStoresMatchMaps(ino)
}

func TestDelegationsOfLostMountsEnd(t *testing.T) {
	r := newRig(t, 1)
	for i := range 3 {
		r.mustApply(meta.Create{Dir: meta.Root, Name: fmt.Sprint(i), Type: meta.File, Delegate: true})
	}

	if list, err := r.metaView().DelegationHolders(); err != nil || !slices.Equal(list, []uint64{1}) {
		t.Fatalf("sessions with delegations: %v, %v", list, err)
	}

	if err := r.EndDelegations(ctx, []uint64{7}); err != nil || r.proposalCount() != 0 {
		t.Fatalf("%d ops for a session without delegations, %v", r.proposalCount(), err)
	}
	if err := r.EndDelegations(ctx, []uint64{7, 1}); err != nil {
		t.Fatal(err)
	}

	v := r.metaView()
	defer v.Close()
	if list, err := v.DelegatedTo(1, 0, 9); err != nil || len(list) != 0 {
		t.Fatal(list, err)
	}
}
