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

// newMaintainerWithLostIndex returns the maintainer of a store whose first disk has lost its index. With away, its
// second disk is missing.
func newMaintainerWithLostIndex(t *testing.T, away bool) *StoreMaintainer {
	further := t.TempDir()
	opts := disks.Options{
		Data:  t.TempDir(),
		First: segment.Options{Capacity: 256 << 20},
		Grace: time.Hour,
		Free:  func(string) (int64, error) { return 1 << 40, nil },
	}
	store, err := disks.Open(opts)
	must(t, err)
	must(t, store.Put(t.Context(), storetest.Extent(1, 1)))
	must(t, store.Apply([]disks.DiskSpec{{Path: further, Limit: 256 << 20}}))
	must(t, errors.Join(store.Close(), os.RemoveAll(filepath.Join(opts.Data, "blocks", "index"))))
	if away {
		must(t, os.RemoveAll(further))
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

// unverifiedAt lets u look at a scrub that has reached a state.
func unverifiedAt(t *testing.T, u *StoreMaintainer, st repair.ScrubState) bool {
	u.Scrubber = &repair.Scrubber{
		Disks:  u.Blocks,
		Stored: func() int64 { return u.Blocks.Usage().Live },
		Load:   func() (repair.ScrubState, error) { return st, nil },
		Save:   func(repair.ScrubState) error { return nil },
	}
	must(t, u.scrubReturnedDisks())
	return u.Unverified()
}

func TestHalfFinishedScrubVerifiesNoDisk(t *testing.T) {
	u := newMaintainerWithLostIndex(t, false)
	if !u.Unverified() || !unverifiedAt(t, u, repair.ScrubState{Passes: 3, Running: true}) {
		t.Fatal("a disk with a new index is verified")
	}
	if !unverifiedAt(t, u, repair.ScrubState{Passes: 4}) {
		t.Fatal("the pass that was under way has verified the disk")
	}
	if st := u.Scrubber.State(); !st.Running || !st.Fast || u.ScrubLeft() != 1 {
		t.Errorf("%d minutes are left of %+v", u.ScrubLeft(), st)
	}
	if !unverifiedAt(t, u, repair.ScrubState{Passes: 4, Paused: true}) || u.ScrubLeft() != cluster.ScrubPaused {
		t.Errorf("%d minutes are left of a paused scrub", u.ScrubLeft())
	}
	if unverifiedAt(t, u, repair.ScrubState{Passes: 5}) {
		t.Error("a whole pass has not verified the disk")
	}
}

func TestScrubVerifiesNothingWhileADiskIsAwaited(t *testing.T) {
	u := newMaintainerWithLostIndex(t, true)
	if !unverifiedAt(t, u, repair.ScrubState{}) || !unverifiedAt(t, u, repair.ScrubState{Passes: 1, Ever: 9}) {
		t.Error("a pass without one of the disks has verified the store")
	}
}
