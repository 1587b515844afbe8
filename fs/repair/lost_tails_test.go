package repair_test

import (
	"errors"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/fault"
)

const tailBlocks = 2*meta.ReportMax + 1

// lostTailRig has two peers, and a file that a second session writes.
type lostTailRig struct {
	*repairRig
	ino meta.Ino
}

// newLostTailRig returns a rig with a file whose tail was committed unsynced, as mounts did at level.Programs.
func newLostTailRig(t *testing.T, layout placement.Layout) lostTailRig {
	r := lostTailRig{repairRig: newRigAtLevel(t, 2, randomKeyRing(t), level.Programs)}
	r.ino = r.createFile("f", layout)
	r.session = 2
	r.applyFact(state.OpenSession{Peer: r.ids[1]})
	r.mustApply(r.appendOp())
	r.runUntilIdle()
	return r
}

// appendOp returns a commit that adds tailBlocks to the file.
func (r lostTailRig) appendOp() meta.Commit {
	st := r.stat(r.ino)
	pieces, err := r.pool.Write(ctx, testBlocks(tailBlocks, 1),
		blockstore.ExtentOwner{Ino: uint64(r.ino), Off: st.Size}, st.Layout)
	if err != nil {
		r.t.Fatal(err)
	}
	op := r.commitOp(r.ino, st.Size, pieces)
	op.Grows = true
	return op
}

func (r lostTailRig) cutPower() {
	writer := r.session
	r.session = 1
	r.applyFact(state.EndSession{Session: writer})
	for _, s := range r.stores {
		s.Crash()
	}
}

// checkTailsOn runs the LostFileTailChecker of peer i.
func (r lostTailRig) checkTailsOn(i int, allDisksPresent bool) {
	checker := repair.LostFileTailChecker{
		Self:             r.ids[i],
		View:             r.newestView,
		Store:            r.stores[i],
		Propose:          r.propose,
		Recall:           r.recall,
		AllDisksReadable: func() bool { return allDisksPresent },
	}
	beginErr := checker.BeginChecks(ctx)
	if _, err := checker.ContinueChecks(ctx); beginErr != nil || err != nil {
		r.t.Fatal(beginErr, err)
	}
}

// checkSizeAndPending compares the file's size, counted in appends, and the number of pending tail checks.
func (r lostTailRig) checkSizeAndPending(commits int64, checks int) {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	list, err := v.FilesWithTailChecks(0, 9)
	if got := r.stat(r.ino).Size / blockstore.Size; got != commits*tailBlocks || len(list) != checks || err != nil {
		r.t.Errorf("%d blocks and %d checks, want %d and %d: %v", got, len(list), commits*tailBlocks, checks, err)
	}
}

func TestLostTailIsCutOnlyAfterAllDisksAreChecked(t *testing.T) {
	r := newLostTailRig(t, placement.Layout{UnitBlocks: 1})
	r.mustApply(r.appendOp())
	r.cutPower()

	r.checkTailsOn(0, true)
	r.checkTailsOn(1, false)
	r.mustApply(meta.MarkCommitsDurable{Marks: []meta.PeerSyncedIndex{
		{Peer: r.ids[0], Index: r.logIndex()},
		{Peer: r.ids[1], Index: r.logIndex()},
	}})
	r.mustApply(meta.AcquireDelegations{Inos: []meta.Ino{r.ino}})
	r.checkSizeAndPending(2, 1)
	r.checkTailsOn(1, true)
	r.checkSizeAndPending(1, 0)

	r.runUntilIdle()
	r.checkStoresMatchMaps(r.ino)
}

func TestLostTailIsNotCutBelowFsyncedSize(t *testing.T) {
	r := newLostTailRig(t, twoCopies)
	r.mustApply(r.appendOp())
	fsync := meta.RecordFsync{Ino: r.ino, Size: r.stat(r.ino).Size}
	r.mustApply(r.appendOp())
	r.mustApply(fsync)

	r.cutPower()
	r.checkTailsOn(0, true)
	r.checkTailsOn(1, true)
	r.checkSizeAndPending(2, 0)
}

func TestBytesWrittenAfterAPowerCutAreNotCutOff(t *testing.T) {
	r := newLostTailRig(t, twoCopies)
	r.mustApply(r.appendOp())
	r.cutPower()

	r.checkTailsOn(0, true)
	r.mustApply(meta.MarkCommitsDurable{
		Marks:  []meta.PeerSyncedIndex{{Peer: r.ids[0], Index: r.logIndex()}},
		Absent: r.ids[1:],
	})
	later := r.appendOp()
	later.Grows = false
	later.Synced = true
	r.mustApply(later)

	r.checkTailsOn(1, false)
	r.checkDataCommits(3)
	r.checkTailsOn(1, true)
	r.checkSizeAndPending(3, 0)
	r.checkDataCommits(2)
}

// checkDataCommits checks how many commits still have data rather than a hole.
func (r lostTailRig) checkDataCommits(commits uint64) {
	r.t.Helper()
	if got := r.stat(r.ino).Blocks; got != commits*tailBlocks {
		r.t.Errorf("%d blocks have data, want %d", got, commits*tailBlocks)
	}
}

func TestMissingOverwriteOfLostTailDoesNotBecomeHole(t *testing.T) {
	r := newLostTailRig(t, twoCopies)
	lost := r.appendOp()
	r.mustApply(lost)
	r.cutPower()
	r.checkTailsOn(0, true)

	lost.Grows = false
	lost.Synced = true
	lost.Extents[0].Span.Extent[0]++ // a later extent, which no store has
	lost.Extents[0].Location.Peers = r.ids[1:]

	r.mustApply(lost)
	r.checkTailsOn(1, true)
	r.checkSizeAndPending(2, 0)
	r.checkDataCommits(2)
}

func TestLostTailsOfTwoPowerCutsAreBothDropped(t *testing.T) {
	r := newLostTailRig(t, placement.Layout{UnitBlocks: 1})
	r.mustApply(r.appendOp())
	r.cutPower()
	r.checkTailsOn(0, true)

	r.session = 3
	r.applyFact(state.OpenSession{Peer: r.ids[1]})
	r.mustApply(r.appendOp())
	r.cutPower()

	r.checkTailsOn(0, true)
	r.checkTailsOn(1, true)
	r.checkTailsOn(1, true)
	r.checkSizeAndPending(2, 0)
	r.checkDataCommits(1)
}

func TestDurableAppendPreventsCutOfEarlierTail(t *testing.T) {
	r := newLostTailRig(t, twoCopies)
	r.mustApply(r.appendOp())
	later := r.appendOp()
	later.Extents[0].Location.Peers = r.ids[:1]
	r.mustApply(later)
	r.mustApply(meta.MarkCommitsDurable{Marks: []meta.PeerSyncedIndex{{Peer: r.ids[0], Index: r.logIndex()}}})

	r.cutPower()
	r.checkTailsOn(0, true)
	r.checkTailsOn(1, true)
	r.checkSizeAndPending(3, 0)
}

func TestFilledHoleIsCutWithLostTail(t *testing.T) {
	r := newLostTailRig(t, twoCopies)
	r.mustApply(r.appendOp())
	filling := r.appendOp()
	filling.Grows = false
	filling.Synced = true
	r.mustApply(meta.SetAttr{Ino: r.ino, Mask: meta.SetSize, Size: filling.End})
	r.mustApply(r.appendOp())
	r.mustApply(filling)

	r.cutPower()
	r.checkTailsOn(0, true)
	r.checkTailsOn(1, true)
	r.checkSizeAndPending(1, 0)
}

func TestGrowingCommitOverExistingBytesConflicts(t *testing.T) {
	r := newLostTailRig(t, twoCopies)
	late := r.appendOp()
	r.mustApply(r.appendOp())
	if _, err := r.apply(late); !errors.Is(err, fault.Conflict) {
		t.Errorf("the later commit returns %v", err)
	}
}
