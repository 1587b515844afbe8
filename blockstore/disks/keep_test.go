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
	r := newFixture(t)
	inner := filepath.Join(r.diskB, Folder, "inner")
	must(t, os.Mkdir(inner, 0o700))
	for _, path := range []string{filepath.Dir(inner), inner, filepath.Join(r.options.Data, "disks")} {
		if _, err := r.Add(DiskSpec{path, diskLimit}); !errors.Is(err, fault.Invalid) {
			t.Errorf("adding %s: %v", path, err)
		}
	}

	must(t, r.Remove(r.diskInfo(r.diskB).ID, false))
	if !r.runMoves(t.Context()) {
		t.Fatalf("%+v", r.Disks())
	}
	if left, _ := os.ReadDir(filepath.Dir(inner)); len(left) != 1 || !left[0].IsDir() {
		t.Errorf("%v is left, want the folder that was not the store's", left)
	}
}

// A returned disk does not delete an extent that is needed again, also if it is the only disk by then.
func TestMissedDeletesOfNeededExtentsAreCanceled(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	r.putExtents()

	r.loseDisk(r.first.openDisk, Failed, "a test")
	for _, b := range r.extents {
		must(t, r.Delete(ctx, wholeSpan(b)))
	}

	r.stateIsStale.Store(true)
	r.reopen()
	must(t, r.Remove(r.diskInfo(r.diskB).ID, false))
	must(t, r.Remove(r.diskInfo(r.diskC).ID, false))
	r.runMoves(ctx)
	list, err := listPage(ctx, r.first.openDisk.Store, [16]byte{})
	must(t, err)
	if len(list) < 3 || len(r.Disks()) != 1 {
		t.Fatalf("%d extents: %+v", len(list), r.Disks())
	}

	must(t, r.CancelDeletes(ctx, list[0].id))
	for _, b := range r.extents {
		if b.ID == list[1].id {
			must(t, r.Put(ctx, b))
		}
	}

	r.stateIsStale.Store(false)
	r.runMoves(ctx)
	r.requireMissing(len(r.extents) - 2)
}

func TestAbandonedDiskDropsDuplicatesWhenAddedAgain(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	r.putExtents()
	live := r.Usage().Live

	away := r.unmount(r.diskB)
	r.pollAllDisks()
	must(t, r.Remove(r.diskInfo(r.diskB).ID, true))
	must(t, r.Put(ctx, r.missingExtents()...))

	_, err := r.Add(DiskSpec{away, diskLimit})
	must(t, err)
	if !r.runMoves(ctx) || r.Usage().Live != live {
		t.Errorf("%d bytes are stored, want %d", r.Usage().Live, live)
	}
	r.requireMissing(0)
}

func TestBlocksRepairedDuringMoveAreKept(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	b := storetest.Extent(1, 20)
	from := r.Store.allMembers()[1].openDisk
	r.extents = append(r.extents, b)
	heal := func(first, end uint32) error {
		return from.Mend(ctx, blockstore.RepairPatch{
			ID:     b.ID,
			Blocks: 20,
			Set:    blockset.Of(first, end-first),
			Note:   b.Note,
			Data:   b.Data[first*blockstore.Size : end*blockstore.Size],
			Sums:   b.Sums[first:end],
		})
	}

	must(t, heal(0, 10))
	must(t, r.Remove(r.diskInfo(r.diskB).ID, false))
	_, err := r.moveAll(ctx, from, func() bool { return true }, func(id blockstore.ID) (*diskWithOpenStore, error) {
		to, err := r.copyExtent(ctx, from, id, false)
		return to, errors.Join(err, heal(10, 20))
	})
	must(t, err)

	if !r.runMoves(ctx) || len(r.Disks()) != 2 {
		t.Fatalf("%+v", r.Disks())
	}
	r.requireMissing(0)
}

func TestRemovalWithoutRoomSuggestsEmptyingTrash(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.putExtents()
	r.loseDisk(r.openDiskOf(r.memberAt(r.diskC)), Missing, "a test")
	r.loseDisk(r.first.openDisk, Failed, "a test")
	if err := r.Remove(r.diskInfo(r.diskB).ID, false); !strings.Contains(fault.NextStep(err), "dfsctl trash empty") {
		t.Errorf("the refusal: %v", err)
	}
}

func TestDiskAddedAgainKeepsItsLimit(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.putExtents()
	add := func(path string, want int64) {
		t.Helper()
		_, err := r.Add(DiskSpec{Path: path})
		must(t, err)
		if got := r.diskInfo(path).Limit; got != want {
			t.Errorf("the limit is %d, want %d", got, want)
		}
	}

	moved := r.unmount(r.diskB)
	r.pollAllDisks()
	add(moved, diskLimit)
	must(t, r.Remove(r.diskInfo(r.diskC).ID, false))
	add(r.diskC, diskLimit)
	add(r.diskC, 0) // for a disk in use, the call can only mean the size
}
