package upkeep

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore/disks"
	"dfs/blockstore/segment"
	"dfs/blockstore/storetest"
	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/fs/repair"
	"dfs/net/cluster"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newMaintainerWithLostIndex returns the maintainer of a store whose first disk has lost its index. Its second disk
// may be missing.
func newMaintainerWithLostIndex(t *testing.T, secondDiskAway bool) *StoreMaintainer {
	secondDisk := t.TempDir()
	opts := disks.Options{
		Data:  t.TempDir(),
		First: segment.Options{Capacity: 256 << 20},
		Grace: time.Hour,
		Free:  func(string) (int64, error) { return 1 << 40, nil },
	}
	store, err := disks.Open(opts)
	must(t, err)
	must(t, store.Put(t.Context(), storetest.Extent(1, 1)))
	must(t, store.Apply([]disks.DiskSpec{{Path: secondDisk, Limit: 256 << 20}}))
	must(t, errors.Join(store.Close(), os.RemoveAll(filepath.Join(opts.Data, "blocks", "index"))))
	if secondDiskAway {
		must(t, os.RemoveAll(secondDisk))
	}

	store, err = disks.Open(opts)
	must(t, err)
	t.Cleanup(func() { must(t, store.Close()) })
	return &StoreMaintainer{
		Dependencies: Dependencies{
			Data:   &datadir.Dir{Path: opts.Data},
			Events: events.NewRecentRing(),
		},
		Blocks: store,
		Healer: &repair.LocalReplicaRepairer{},
	}
}

// unverifiedAt gives the maintainer a scrub in the given state, and reports whether the store is still unverified.
func unverifiedAt(t *testing.T, maintainer *StoreMaintainer, st repair.ScrubState) bool {
	maintainer.Scrubber = &repair.Scrubber{
		Disks:       maintainer.Blocks,
		StoredBytes: func() int64 { return maintainer.Blocks.Usage().Live },
		Load:        func() (repair.ScrubState, error) { return st, nil },
		Save:        func(repair.ScrubState) error { return nil },
	}
	must(t, maintainer.scrubReturnedDisks())
	return maintainer.Unverified()
}

func TestHalfFinishedScrubVerifiesNoDisk(t *testing.T) {
	maintainer := newMaintainerWithLostIndex(t, false)
	if !maintainer.Unverified() || !unverifiedAt(t, maintainer, repair.ScrubState{Passes: 3, Running: true}) {
		t.Fatal("a disk with a new index is verified")
	}
	if !unverifiedAt(t, maintainer, repair.ScrubState{Passes: 4}) {
		t.Fatal("the pass that was under way has verified the disk")
	}
	if st := maintainer.Scrubber.State(); !st.Running || !st.Fast || maintainer.ScrubLeft() != 1 {
		t.Errorf("%d minutes are left of %+v", maintainer.ScrubLeft(), st)
	}
	if !unverifiedAt(t, maintainer, repair.ScrubState{Passes: 4, Paused: true}) ||
		maintainer.ScrubLeft() != cluster.ScrubPaused {
		t.Errorf("%d minutes are left of a paused scrub", maintainer.ScrubLeft())
	}
	if unverifiedAt(t, maintainer, repair.ScrubState{Passes: 5}) {
		t.Error("a whole pass has not verified the disk")
	}
}

func TestScrubVerifiesNothingWhileADiskIsAwaited(t *testing.T) {
	maintainer := newMaintainerWithLostIndex(t, true)
	if !unverifiedAt(t, maintainer, repair.ScrubState{}) ||
		!unverifiedAt(t, maintainer, repair.ScrubState{Passes: 1, FoundEver: 9}) {
		t.Error("a pass without one of the disks has verified the store")
	}
}
