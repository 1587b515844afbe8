package disks

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
)

// The removal of a disk must not take another one with it.
func TestDiskInsideAnotherDiskIsRefused(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	inner := filepath.Join(fx.diskB, Folder, "inner")
	must(t, os.Mkdir(inner, 0o700))
	for _, path := range []string{filepath.Dir(inner), inner, filepath.Join(fx.options.Data, "disks")} {
		if _, err := fx.Add(DiskSpec{path, diskLimit}); !errors.Is(err, fault.Invalid) {
			t.Errorf("adding %s: %v", path, err)
		}
	}

	must(t, fx.Remove(fx.diskInfo(fx.diskB).ID, false))
	if !fx.runMoves(t.Context()) {
		t.Fatalf("%+v", fx.Disks())
	}
	if leftovers, _ := os.ReadDir(filepath.Dir(inner)); len(leftovers) != 1 || !leftovers[0].IsDir() {
		t.Errorf("%v is left, want the folder that was not the store's", leftovers)
	}
}

// A returned disk does not delete an extent that is needed again, also if it is the only disk by then.
func TestMissedDeletesOfNeededExtentsAreCanceled(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ctx := t.Context()
	fx.putExtents()

	fx.loseDisk(fx.first.openDisk, Failed, "a test")
	for _, extent := range fx.extents {
		must(t, fx.Delete(ctx, wholeSpan(extent)))
	}

	fx.stateIsStale.Store(true)
	fx.reopen()
	must(t, fx.Remove(fx.diskInfo(fx.diskB).ID, false))
	must(t, fx.Remove(fx.diskInfo(fx.diskC).ID, false))
	fx.runMoves(ctx)
	list, err := listPage(ctx, fx.first.openDisk.Store, [16]byte{})
	must(t, err)
	if len(list) < 3 || len(fx.Disks()) != 1 {
		t.Fatalf("%d extents: %+v", len(list), fx.Disks())
	}

	must(t, fx.CancelDeletes(ctx, list[0].id))
	for _, extent := range fx.extents {
		if extent.ID == list[1].id {
			must(t, fx.Put(ctx, extent))
		}
	}

	fx.stateIsStale.Store(false)
	fx.runMoves(ctx)
	fx.requireMissing(len(fx.extents) - 2)
}

func TestAbandonedDiskDropsDuplicatesWhenAddedAgain(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ctx := t.Context()
	fx.putExtents()
	liveBytes := fx.Usage().Live

	unmountedDir := fx.unmount(fx.diskB)
	fx.pollAllDisks()
	must(t, fx.Remove(fx.diskInfo(fx.diskB).ID, true))
	must(t, fx.Put(ctx, fx.missingExtents()...))

	_, err := fx.Add(DiskSpec{unmountedDir, diskLimit})
	must(t, err)
	if !fx.runMoves(ctx) || fx.Usage().Live != liveBytes {
		t.Errorf("%d bytes are stored, want %d", fx.Usage().Live, liveBytes)
	}
	fx.requireMissing(0)
}

func TestBlocksRepairedDuringMoveAreKept(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ctx := t.Context()
	extent := storetest.Extent(1, 20)
	source := fx.Store.allMembers()[1].openDisk
	fx.extents = append(fx.extents, extent)
	repairBlocks := func(first, end uint32) error {
		return source.Mend(ctx, blockstore.RepairPatch{
			ID:     extent.ID,
			Blocks: 20,
			Set:    blockset.Of(first, end-first),
			Note:   extent.Note,
			Data:   extent.Data[first*blockstore.Size : end*blockstore.Size],
			Sums:   extent.Sums[first:end],
		})
	}

	must(t, repairBlocks(0, 10))
	must(t, fx.Remove(fx.diskInfo(fx.diskB).ID, false))
	_, err := fx.moveAll(ctx, source, func() bool { return true }, func(id blockstore.ID) (*diskWithOpenStore, error) {
		to, err := fx.copyExtent(ctx, source, id, false)
		return to, errors.Join(err, repairBlocks(10, 20))
	})
	must(t, err)

	if !fx.runMoves(ctx) || len(fx.Disks()) != 2 {
		t.Fatalf("%+v", fx.Disks())
	}
	fx.requireMissing(0)
}

func TestRemovalWithoutRoomSuggestsEmptyingTrash(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.putExtents()
	fx.loseDisk(fx.openDiskOf(fx.memberAt(fx.diskC)), Missing, "a test")
	fx.loseDisk(fx.first.openDisk, Failed, "a test")
	if err := fx.Remove(fx.diskInfo(fx.diskB).ID, false); !strings.Contains(fault.NextStep(err), "dfsctl trash empty") {
		t.Errorf("the refusal: %v", err)
	}
}

func TestDiskAddedAgainKeepsItsLimit(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.putExtents()
	addAndCheckLimit := func(path string, want int64) {
		t.Helper()
		_, err := fx.Add(DiskSpec{Path: path})
		must(t, err)
		if got := fx.diskInfo(path).Limit; got != want {
			t.Errorf("the limit is %d, want %d", got, want)
		}
	}

	movedDir := fx.unmount(fx.diskB)
	fx.pollAllDisks()
	addAndCheckLimit(movedDir, diskLimit)
	must(t, fx.Remove(fx.diskInfo(fx.diskC).ID, false))
	addAndCheckLimit(fx.diskC, diskLimit)
	addAndCheckLimit(fx.diskC, 0) // for a disk in use, the call can only mean the size
}
