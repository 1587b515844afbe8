package upkeep

import (
	"context"
	"errors"
	"os"
	"testing"

	"dfs/blockstore/disk"
	"dfs/blockstore/disks"
	"dfs/blockstore/segment"
	"dfs/blockstore/storetest"
	"dfs/cluster/checkpoint"
	"dfs/fs/meta"
	"dfs/net/fault"
)

func TestSweepIsBlockedWhileStateMayBeRestored(t *testing.T) {
	store, err := disks.Open(disks.Options{
		Data:  t.TempDir(),
		First: segment.Options{Capacity: 256 << 20},
		Free:  func(string) (int64, error) { return 1 << 40, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if err := errors.Join(store.Apply([]disks.DiskSpec{{Path: t.TempDir(), Limit: 256 << 20}}),
		store.Put(t.Context(), storetest.Extent(1, 1))); err != nil {
		t.Fatal(err)
	}

	confirmed := false
	sweepRanErr := errors.New("the sweep looks for orphans")
	maintainer := &StoreMaintainer{
		Dependencies: Dependencies{HistoryConfirmed: func() bool { return confirmed }},
		Blocks:       store,
	}
	maintainer.sweeper.Store = store
	maintainer.sweeper.LatestView = maintainer.blockSweepIfRestored(
		func(context.Context) ([]uint64, *meta.StateView, error) { return nil, nil, sweepRanErr })

	requireSweepErr := func(when string, want error) {
		if _, err := maintainer.sweeper.Pass(t.Context()); !errors.Is(err, want) {
			t.Errorf("%s: %v", when, err)
		}
	}
	requireSweepErr("before the comparison", fault.Busy)
	confirmed = true
	requireSweepErr("after it", sweepRanErr)

	dir := store.ExtraDisks()[0].Dir()
	if err := os.WriteFile(checkpoint.Path(dir), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := disk.QuarantineForGood(dir, "state"); err != nil {
		t.Fatal(err)
	}
	requireSweepErr("with a newer checkpoint", fault.Busy)
}
