package repair_test

import (
	"context"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// writeUncommitted writes data for a file without committing it.
func (r *repairRig) writeUncommitted(ino meta.Ino, data []byte) []pool.WrittenExtent {
	r.t.Helper()
	pieces, err := r.pool.Write(ctx, data, blockstore.ExtentOwner{Ino: uint64(ino), Session: r.session},
		r.stat(ino).Layout)
	if err != nil {
		r.t.Fatal(err)
	}
	return pieces
}

// A commit can arrive long after its data was stored. A peer that lost the data in between must not count as a holder,
// even if it has already verified its store.
func TestReplicaLostToPowerCutBeforeCommitIsRestored(t *testing.T) {
	for _, synced := range []bool{false, true} {
		r := newRig(t, 2)
		ino := r.createFile("f", placement.Layout{})
		data := testBlocks(5, 1)
		op := r.commitOp(ino, 0, r.writeUncommitted(ino, data))
		r.stores[1].Crash()
		r.runStartupVerifier(1)
		op.Synced = synced
		if synced { // as far as the writer can tell
			if err := r.pool.Sync(ctx, r.ids); err != nil {
				t.Fatal(err)
			}
		}

		r.mustApply(op)
		r.mustWrite(ino, blockstore.Size, testBlocks(1, 2)) // the extent is in two pieces now
		copy(data[blockstore.Size:], testBlocks(1, 2))
		r.runUntilIdle()
		r.checkStoresMatchMaps(ino)
		r.setAway(true, r.ids[0])
		r.requireContent(ino, data)
	}
}

// If the only copy is lost, that is reported, and the extent stays in the map. A read of it fails.
func TestOnlyCopyLostToPowerCutIsReportedAsDamaged(t *testing.T) {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{})
	op := r.commitOp(ino, 0, r.writeUncommitted(ino, testBlocks(5, 1)))
	r.stores[0].Crash()
	r.runStartupVerifier(0)
	r.mustApply(op)
	if lost := r.checkReplicas(0); lost != 0 || len(r.damaged) != 1 || r.damaged[0].Ino != ino {
		t.Errorf("%d lost, damaged %v", lost, r.damaged)
	}
}

// After a Raft snapshot or a queue overflow, a peer checks all its replicas.
func TestPeerRechecksAllReplicasAfterSkippedEntries(t *testing.T) {
	r := newRig(t, 2)
	ino, lostFile := r.createFile("f", placement.Layout{}), r.createFile("gone", placement.Layout{})
	r.mustWrite(ino, 0, testBlocks(5, 1))
	r.mustWrite(lostFile, 0, testBlocks(3, 2))
	if lost := r.checkReplicas(1); lost != 0 {
		t.Fatalf("%d lost", lost)
	}

	r.stores[1].Lose(r.extents(lostFile)[0].Span.Extent)
	if lost := r.checkReplicas(1); lost != 0 {
		t.Fatalf("%d lost: extents were checked twice", lost)
	}

	r.detectors[1].Reset()
	if lost := r.checkReplicas(1); lost != 1 {
		t.Errorf("%d lost", lost)
	}

	r.runUntilIdle()
	r.checkStoresMatchMaps(ino, lostFile)
}

// A survey finds replicas that a disk lost while its peer was off. The peer is removed as a holder only if another peer
// has the data.
func TestSurveyFindsLostReplicas(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", placement.Layout{})
	data := testBlocks(5, 1)
	r.mustWrite(ino, 0, data)
	r.runUntilIdle()

	r.stores[1].Lose(r.extents(ino)[0].Span.Extent)
	detector := r.detectors[1]
	existsElsewhere := false
	detector.ExistsElsewhere = func(context.Context, extent.Extent) bool { return existsElsewhere }
	detector.RequestSurvey()
	if !detector.IsSurveying() {
		t.Fatal("the store counts as checked before the survey")
	}
	if lost := r.checkReplicas(1); lost != 0 || len(r.damaged) != 1 || r.extentsBelowTarget() != 0 ||
		detector.IsSurveying() {
		t.Fatalf("without another replica: %d lost, damaged %v, %d below", lost, r.damaged, r.extentsBelowTarget())
	}

	existsElsewhere = true
	detector.RequestSurvey()
	if lost := r.checkReplicas(1); lost != 1 || r.extentsBelowTarget() != 1 || detector.IsSurveying() {
		t.Fatalf("with another replica: %d lost, %d below", lost, r.extentsBelowTarget())
	}

	r.runUntilIdle()
	r.setAway(true, r.ids[0])
	r.requireContent(ino, data)
}

// While a disk may come back, its peer stays in the maps, and the survey counts as unfinished.
func TestSurveyWaitsForADisk(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", placement.Layout{})
	r.mustWrite(ino, 0, testBlocks(5, 1))
	r.runUntilIdle()

	r.stores[1].Lose(r.extents(ino)[0].Span.Extent)
	detector := r.detectors[1]
	diskAwaited := true
	detector.AwaitingDisk = func() bool { return diskAwaited }
	detector.RequestSurvey()
	if lost := r.checkReplicas(1); lost != 0 || r.extentsBelowTarget() != 0 || !detector.IsSurveying() ||
		detector.IsScanning() {
		t.Fatalf("while it waits: %d lost, %d below", lost, r.extentsBelowTarget())
	}

	diskAwaited = false
	if lost := r.checkReplicas(1); lost != 1 || r.extentsBelowTarget() != 1 || detector.IsSurveying() {
		t.Fatalf("afterwards: %d lost, %d below", lost, r.extentsBelowTarget())
	}
}
