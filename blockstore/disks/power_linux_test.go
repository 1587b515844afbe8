package disks

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/storetest"
)

// newPowerCutFixture returns a fixture with extents, and a function that cuts its power and starts it again.
func newPowerCutFixture(t *testing.T) (fx *disksFixture, cutPower func()) {
	t.Parallel()
	m := disktest.Attach(t, filepath.Dir(t.TempDir()))
	fx = newFixture(t)
	fx.putExtents()
	return fx, func() {
		m.CutPower(func() { must(t, fx.Close()) })
		fx.Store = nil
		fx.reopen()
	}
}

func TestDiskRemovalSurvivesPowerCut(t *testing.T) {
	fx, cutPower := newPowerCutFixture(t)
	must(t, fx.Remove(fx.diskInfo(fx.diskB).ID, false))
	fx.runMoves(t.Context())

	cutPower()
	if leftovers, _ := os.ReadDir(fx.diskB); len(leftovers) > 0 || len(fx.Disks()) != 2 {
		t.Errorf("the disk has %v: %+v", leftovers, fx.Disks())
	}
	fx.requireMissing(0)
}

func TestRescuedExtentsSurvivePowerCut(t *testing.T) {
	fx, cutPower := newPowerCutFixture(t)
	fx.loseDisk(fx.openDiskOf(fx.memberAt(fx.diskB)), Failed, "a test")
	for _, extent := range fx.extents {
		must(t, fx.Rescue(t.Context(), extent.ID))
	}

	cutPower()
	fx.unmount(fx.diskB)
	fx.pollAllDisks()
	fx.requireMissing(0)
}

func TestEachKindOfSyncSurvivesPowerCut(t *testing.T) {
	fx, cutPower := newPowerCutFixture(t)
	cancelDeletes := func(s *Store, ctx context.Context) error {
		return s.CancelDeletes(ctx, fx.extents[len(fx.extents)-1].ID)
	}
	for i, sync := range []func(*Store, context.Context) error{(*Store).SyncDeferred, cancelDeletes} {
		fx.extents = append(fx.extents, storetest.Extent(uint64(100+i), 20))
		must(t, fx.Put(t.Context(), fx.extents[len(fx.extents)-1]))
		must(t, sync(fx.Store, t.Context()))
		cutPower()
		fx.requireMissing(0)
	}
}

// With another stamp, the disk would pass for a clone, and all of it would be read for a new index.
func TestIndexIsNotRebuiltAfterPowerCut(t *testing.T) {
	fx, cutPower := newPowerCutFixture(t)
	fx.reopen()
	markerFile := filepath.Join(fx.stateDir(fx.memberAt(fx.diskB).id), "index", "witness")
	must(t, os.WriteFile(markerFile, nil, 0o600))
	cutPower()
	must(t, os.Remove(markerFile))
}

func TestMissedDeletesSurvivePowerCut(t *testing.T) {
	fx, cutPower := newPowerCutFixture(t)
	ctx := t.Context()
	d := fx.openDiskOf(fx.memberAt(fx.diskB))
	list, err := listPage(ctx, d.Store, blockstore.ID{})
	must(t, err)

	fx.loseDisk(d, Failed, "a test")
	for _, extent := range fx.extents {
		must(t, fx.Delete(ctx, wholeSpan(extent)))
	}

	fx.reopen()
	must(t, fx.CancelDeletes(ctx, list[0].id))
	cutPower()
	fx.runMoves(ctx)
	cutPower()
	fx.requireMissing(len(fx.extents) - 1)
}

// A start removes the legacyCanceledFile of an old version. The deletes that this file has canceled must not come back.
func TestLegacyCanceledDeleteSurvivesPowerCut(t *testing.T) {
	fx, cutPower := newPowerCutFixture(t)
	onB, dir := fx.deleteAllWithoutDiskB()
	must(t, fx.memberAt(fx.diskB).missedDeletes.withFile(disk.File.Sync))
	must(t, os.WriteFile(filepath.Join(dir, legacyCanceledFile), appendSpan(nil, blockstore.Span{Extent: onB[0].id}),
		0o600))

	fx.reopen()
	cutPower()
	fx.runMoves(t.Context())
	fx.requireMissing(len(fx.extents) - 1)
}

// CancelDeletes cancels all missed deletes if their file is damaged.
func TestCancelAmongDamagedDeletesSurvivesPowerCut(t *testing.T) {
	fx, cutPower := newPowerCutFixture(t)
	onB, dir := fx.deleteAllWithoutDiskB()
	fx.reopen()
	corruptMissedDelete(t, dir, len(onB)/2)

	must(t, fx.CancelDeletes(t.Context(), onB[0].id))
	cutPower()
	fx.runMoves(t.Context())
	fx.requireMissing(len(fx.extents) - len(onB))
}

func TestScrubRequestForNewMediumSurvivesPowerCut(t *testing.T) {
	fx, cutPower := newPowerCutFixture(t)
	cutPower()
	if fx.MayHaveChanged() {
		t.Fatal("a power cut alone asks for a scrub")
	}

	fx.restartWithSerials(fx.diskB, "A", "B")
	err := fx.OrderScrub(func() error { return os.ErrPermission })
	cutPower()
	if err == nil || !fx.MayHaveChanged() {
		t.Fatalf("the scrub is forgotten: %v", err)
	}

	must(t, fx.OrderScrub(func() error { return nil }))
	cutPower()
	if fx.MayHaveChanged() {
		t.Error("the scrub begins again")
	}
}
