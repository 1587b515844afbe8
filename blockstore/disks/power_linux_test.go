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
func newPowerCutFixture(t *testing.T) (r *disksFixture, cut func()) {
	t.Parallel()
	m := disktest.Attach(t, filepath.Dir(t.TempDir()))
	r = newFixture(t)
	r.putExtents()
	return r, func() {
		m.CutPower(func() { must(t, r.Close()) })
		r.Store = nil
		r.reopen()
	}
}

func TestDiskRemovalSurvivesPowerCut(t *testing.T) {
	r, cut := newPowerCutFixture(t)
	must(t, r.Remove(r.diskInfo(r.diskB).ID, false))
	r.runMoves(t.Context())

	cut()
	if left, _ := os.ReadDir(r.diskB); len(left) > 0 || len(r.Disks()) != 2 {
		t.Errorf("the disk has %v: %+v", left, r.Disks())
	}
	r.requireMissing(0)
}

func TestRescuedExtentsSurvivePowerCut(t *testing.T) {
	r, cut := newPowerCutFixture(t)
	r.loseDisk(r.openDiskOf(r.memberAt(r.diskB)), Failed, "a test")
	for _, b := range r.extents {
		must(t, r.Rescue(t.Context(), b.ID))
	}

	cut()
	r.unmount(r.diskB)
	r.pollAllDisks()
	r.requireMissing(0)
}

func TestEachKindOfSyncSurvivesPowerCut(t *testing.T) {
	r, cut := newPowerCutFixture(t)
	cancelDeletes := func(s *Store, ctx context.Context) error {
		return s.CancelDeletes(ctx, r.extents[len(r.extents)-1].ID)
	}
	for i, sync := range []func(*Store, context.Context) error{(*Store).SyncDeferred, cancelDeletes} {
		r.extents = append(r.extents, storetest.Extent(uint64(100+i), 20))
		must(t, r.Put(t.Context(), r.extents[len(r.extents)-1]))
		must(t, sync(r.Store, t.Context()))
		cut()
		r.requireMissing(0)
	}
}

// With another stamp, the disk would pass for a clone, and all of it would be read for a new index.
func TestIndexIsNotRebuiltAfterPowerCut(t *testing.T) {
	r, cut := newPowerCutFixture(t)
	r.reopen()
	witness := filepath.Join(r.stateDir(r.memberAt(r.diskB).id), "index", "witness")
	must(t, os.WriteFile(witness, nil, 0o600))
	cut()
	must(t, os.Remove(witness))
}

func TestMissedDeletesSurvivePowerCut(t *testing.T) {
	r, cut := newPowerCutFixture(t)
	ctx := t.Context()
	d := r.openDiskOf(r.memberAt(r.diskB))
	list, err := listPage(ctx, d.Store, blockstore.ID{})
	must(t, err)

	r.loseDisk(d, Failed, "a test")
	for _, b := range r.extents {
		must(t, r.Delete(ctx, wholeSpan(b)))
	}

	r.reopen()
	must(t, r.CancelDeletes(ctx, list[0].id))
	cut()
	r.runMoves(ctx)
	cut()
	r.requireMissing(len(r.extents) - 1)
}

// A start removes the legacyCanceledFile of an old version. The deletes that this file has canceled must not come back.
func TestLegacyCanceledDeleteSurvivesPowerCut(t *testing.T) {
	r, cut := newPowerCutFixture(t)
	onB, dir := r.deleteAllWithoutDiskB()
	must(t, r.memberAt(r.diskB).missedDeletes.withFile(disk.File.Sync))
	must(t, os.WriteFile(filepath.Join(dir, legacyCanceledFile), appendSpan(nil, blockstore.Span{Extent: onB[0].id}),
		0o600))

	r.reopen()
	cut()
	r.runMoves(t.Context())
	r.requireMissing(len(r.extents) - 1)
}

// CancelDeletes cancels all missed deletes if their file is damaged.
func TestCancelAmongDamagedDeletesSurvivesPowerCut(t *testing.T) {
	r, cut := newPowerCutFixture(t)
	onB, dir := r.deleteAllWithoutDiskB()
	r.reopen()
	rotMissedDelete(t, dir, len(onB)/2)

	must(t, r.CancelDeletes(t.Context(), onB[0].id))
	cut()
	r.runMoves(t.Context())
	r.requireMissing(len(r.extents) - len(onB))
}

func TestScrubRequestForNewMediumSurvivesPowerCut(t *testing.T) {
	r, cut := newPowerCutFixture(t)
	cut()
	if r.MayHaveChanged() {
		t.Fatal("a power cut alone asks for a scrub")
	}

	r.restartWithSerials(r.diskB, "A", "B")
	err := r.OrderScrub(func() error { return os.ErrPermission })
	cut()
	if err == nil || !r.MayHaveChanged() {
		t.Fatalf("the scrub is forgotten: %v", err)
	}

	must(t, r.OrderScrub(func() error { return nil }))
	cut()
	if r.MayHaveChanged() {
		t.Error("the scrub begins again")
	}
}
