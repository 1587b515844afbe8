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

const endBlocks = 2*meta.ReportMax + 1

// endRig has two peers, and a file that a second session writes.
type endRig struct {
	*rig
	ino meta.Ino
}

func newEndRig(t *testing.T, w placement.Layout) endRig {
	r := endRig{rig: newRig(t, 2)}
	r.fact(state.RaiseFormatLevel{Level: level.Programs})
	r.ino = r.file("f", w)
	r.session = 2
	r.fact(state.OpenSession{Peer: r.ids[1]})
	r.do(r.growth())
	r.quiet()
	return r
}

// growth returns a commit that adds endBlocks to the file.
func (r endRig) growth() meta.Commit {
	st := r.stat(r.ino)
	pieces, err := r.pool.Write(ctx, blocks(endBlocks, 1), blockstore.ExtentOwner{Ino: uint64(r.ino), Off: st.Size},
		st.Layout)
	if err != nil {
		r.t.Fatal(err)
	}
	op := r.commit(r.ino, st.Size, pieces)
	op.Grows = true
	return op
}

func (r endRig) cutPower() {
	writer := r.session
	r.session = 1
	r.fact(state.EndSession{Session: writer})
	for _, s := range r.stores {
		s.Crash()
	}
}

// start lets a peer check the ends.
func (r endRig) start(i int, whole bool) {
	c := repair.LostFileTailChecker{Self: r.ids[i], View: r.newest, Store: r.stores[i], Propose: r.propose,
		Recall: r.recall,
		Whole:  func() bool { return whole }}
	begun := c.BeginChecks(ctx)
	if _, err := c.ContinueChecks(ctx); begun != nil || err != nil {
		r.t.Fatal(begun, err)
	}
}

// expect compares the number of commits whose bytes the file has, and that of checks.
func (r endRig) expect(commits int64, checks int) {
	r.t.Helper()
	v := r.image()
	defer v.Close()
	list, err := v.FilesWithTailChecks(0, 9)
	if got := r.stat(r.ino).Size / blockstore.Size; got != commits*endBlocks || len(list) != checks || err != nil {
		r.t.Errorf("%d blocks and %d checks, want %d and %d: %v", got, len(list), commits*endBlocks, checks, err)
	}
}

func TestLostEndWaitsForEveryDisk(t *testing.T) {
	r := newEndRig(t, placement.Layout{UnitBlocks: 1})
	r.do(r.growth())
	r.cutPower()

	r.start(0, true)
	r.start(1, false)
	r.do(meta.MarkCommitsDurable{Marks: []meta.PeerSyncedIndex{{Peer: r.ids[0], Index: r.now()},
		{Peer: r.ids[1], Index: r.now()}}})
	r.do(meta.AcquireDelegations{Inos: []meta.Ino{r.ino}})
	r.expect(2, 1)
	r.start(1, true)
	r.expect(1, 0)

	r.quiet()
	r.exact(r.ino)
}

func TestEndIsNotCutBelowAnFsync(t *testing.T) {
	r := newEndRig(t, two)
	r.do(r.growth())
	fsync := meta.RecordFsync{Ino: r.ino, Size: r.stat(r.ino).Size}
	r.do(r.growth())
	r.do(fsync)
	r.cutPower()
	r.start(0, true)
	r.start(1, true)
	r.expect(2, 0)
}

func TestBytesWrittenAfterAPowerCutAreNotCutOff(t *testing.T) {
	r := newEndRig(t, two)
	r.do(r.growth())
	r.cutPower()

	r.start(0, true)
	r.do(meta.MarkCommitsDurable{Marks: []meta.PeerSyncedIndex{{Peer: r.ids[0], Index: r.now()}}, Absent: r.ids[1:]})
	later := r.growth()
	later.Grows = false
	later.Synced = true
	r.do(later)

	r.start(1, false)
	r.expectData(3)
	r.start(1, true)
	r.expect(3, 0)
	r.expectData(2)
}

// expectData compares the number of commits whose bytes are no holes.
func (r endRig) expectData(commits uint64) {
	r.t.Helper()
	if got := r.stat(r.ino).Blocks; got != commits*endBlocks {
		r.t.Errorf("%d blocks have data, want %d", got, commits*endBlocks)
	}
}

func TestMissingOverwriteOfALostEndIsNoHole(t *testing.T) {
	r := newEndRig(t, two)
	lost := r.growth()
	r.do(lost)
	r.cutPower()
	r.start(0, true)

	lost.Grows = false
	lost.Synced = true
	lost.Extents[0].Span.Extent[0]++ // a later extent, which no store has
	lost.Extents[0].Location.Peers = r.ids[1:]

	r.do(lost)
	r.start(1, true)
	r.expect(2, 0)
	r.expectData(2)
}

func TestSecondPowerCutWhileAHolderIsOff(t *testing.T) {
	r := newEndRig(t, placement.Layout{UnitBlocks: 1})
	r.do(r.growth())
	r.cutPower()
	r.start(0, true)

	r.session = 3
	r.fact(state.OpenSession{Peer: r.ids[1]})
	r.do(r.growth())
	r.cutPower()

	r.start(0, true)
	r.start(1, true)
	r.start(1, true)
	r.expect(2, 0)
	r.expectData(1)
}

func TestStableBytesShieldAnEarlierEnd(t *testing.T) {
	r := newEndRig(t, two)
	r.do(r.growth())
	later := r.growth()
	later.Extents[0].Location.Peers = r.ids[:1]
	r.do(later)
	r.do(meta.MarkCommitsDurable{Marks: []meta.PeerSyncedIndex{{Peer: r.ids[0], Index: r.now()}}})
	r.cutPower()
	r.start(0, true)
	r.start(1, true)
	r.expect(3, 0)
}

func TestFilledHoleBelongsToTheEnd(t *testing.T) {
	r := newEndRig(t, two)
	r.do(r.growth())
	filling := r.growth()
	filling.Grows = false
	filling.Synced = true
	r.do(meta.SetAttr{Ino: r.ino, Mask: meta.SetSize, Size: filling.End})
	r.do(r.growth())
	r.do(filling)
	r.cutPower()
	r.start(0, true)
	r.start(1, true)
	r.expect(1, 0)
}

func TestUnsyncedBytesReplaceNoOthers(t *testing.T) {
	r := newEndRig(t, two)
	late := r.growth()
	r.do(r.growth())
	if _, err := r.apply(late); !errors.Is(err, fault.Conflict) {
		t.Errorf("the later commit returns %v", err)
	}
}
