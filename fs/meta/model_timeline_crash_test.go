package meta

import (
	"maps"

	"dfs/blockstore"
)

// SweepKeepsExtent is the real sweep's verdict on an extent whose writer is gone. The file model_timeline_sweep_test.go
// sets it, because the tests inside this package cannot import fs/repair.
var SweepKeepsExtent func(*StateView, blockstore.Span, blockstore.ExtentOwner) bool

// crashAndReplay takes the store back to an earlier index, opens it again and replays the log. The state must be the
// same. The daemon then has a new session, and the leader has forgotten its pruning.
func (w *snapshotWorkload) crashAndReplay() {
	w.recordFreedBlocks()
	before := w.dumpKeys()
	w.oldestCrashIndex = w.Index() - w.rng.Uint64N(1+min(w.Index()-w.oldestCrashIndex, 100))
	w.kv = w.kv.CloneAt(w.oldestCrashIndex)
	if err := w.Replay(w.kv); err != nil {
		w.t.Fatal(err)
	}
	if !maps.Equal(w.dumpKeys(), before) {
		w.t.Fatalf("a replay from index %d has made another state", w.oldestCrashIndex)
	}

	w.machine = w.Machine()
	w.machine.Subscribe(w.driveFixture)
	w.Local = must(w.Join(w.Session()+1, 0))
	w.pruner = HistoryPruner{}
	w.pendingPrune = PruneHistory{}
	w.followHistory()
}

// sweep deletes all extents that the real sweep would delete. That includes one that was never committed.
func (w *snapshotWorkload) sweep() {
	v := w.view()
	defer v.Close()
	if SweepKeepsExtent(v, w.newExtent(0, 1, 1).Span, blockstore.ExtentOwner{Ino: uint64(w.randomFile())}) {
		w.t.Fatal("the sweep keeps an orphaned extent")
	}

	for id, data := range w.blocks {
		owner, known := w.owners[id]
		if !known {
			owner.Ino = uint64(InPack) // a shard belongs to no file either
		}
		w.swept[id] = w.swept[id] ||
			!SweepKeepsExtent(v, blockstore.Span{Extent: id, Count: uint32(len(data) / 512)}, owner)
	}
}
