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
	goesOn := errors.New("the sweep looks for orphans")
	u := &StoreMaintainer{Dependencies: Dependencies{Confirmed: func() bool { return confirmed }}, Blocks: store}
	u.sweeper.Store = store
	u.sweeper.Latest = u.blockSweepIfRestored(
		func(context.Context) ([]uint64, *meta.MaintenanceQueryView, error) { return nil, nil, goesOn })

	expect := func(when string, want error) {
		if _, err := u.sweeper.Pass(t.Context()); !errors.Is(err, want) {
			t.Errorf("%s: %v", when, err)
		}
	}
	expect("before the comparison", fault.Busy)
	confirmed = true
	expect("after it", goesOn)

	dir := store.ExtraDisks()[0].Dir()
	if err := os.WriteFile(checkpoint.Path(dir), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := disk.QuarantineForGood(dir, "state"); err != nil {
		t.Fatal(err)
	}
	expect("with a newer checkpoint", fault.Busy)
}
