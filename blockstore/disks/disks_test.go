package disks

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/segment"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
)

const diskLimit = 256 << 20

// disksFixture is a peer's store with two further disks, B and C. Nothing runs in the background: tests call
// pollAllDisks and runMoves.
type disksFixture struct {
	*Store
	t            *testing.T
	options      Options
	diskB, diskC string
	stateIsStale atomic.Bool
	badReports   atomic.Int64 // calls of OnBad
	clockOffset  atomic.Int64 // added to the time
	extents      []blockstore.Extent
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFixture(t *testing.T) *disksFixture {
	fx := &disksFixture{t: t, diskB: t.TempDir(), diskC: t.TempDir()}
	fx.options = Options{
		Data:     t.TempDir(),
		Grace:    time.Hour,
		Outdated: fx.approveMissedDeletes,
		First: segment.Options{
			Owner:    "me",
			Capacity: diskLimit,
			OnBad:    func(blockstore.ID) { fx.badReports.Add(1) },
		},
		Free: func(string) (int64, error) { return 1 << 40, nil },
		Now:  func() time.Time { return time.Now().Add(time.Duration(fx.clockOffset.Load())) },
	}
	fx.reopen()
	t.Cleanup(func() { must(t, fx.Close()) })
	must(t, fx.Apply([]DiskSpec{{fx.diskB, diskLimit}, {fx.diskC, diskLimit}}))
	return fx
}

func (fx *disksFixture) approveMissedDeletes(
	_ context.Context, all []blockstore.Span, drop func([]blockstore.Span) error,
) (bool, error) {
	if fx.stateIsStale.Load() {
		return false, nil
	}
	return true, drop(all)
}

func (fx *disksFixture) reopen() {
	fx.t.Helper()
	if fx.Store != nil {
		must(fx.t, fx.Close())
	}
	var err error
	fx.Store, err = Open(fx.options)
	must(fx.t, err)
}

// putExtents puts 60 more extents, plain and sealed, and syncs them.
func (fx *disksFixture) putExtents() {
	fx.t.Helper()
	for range 60 {
		n := uint64(len(fx.extents) + 1)
		extent := storetest.Extent(n, 20)
		if n%2 == 0 {
			extent = storetest.Sealed(n, 20)
		}
		must(fx.t, fx.Put(fx.t.Context(), extent))
		fx.extents = append(fx.extents, extent)
	}
	must(fx.t, fx.Sync(fx.t.Context()))
}

func wholeSpan(extent blockstore.Extent) blockstore.Span {
	return blockstore.Span{Extent: extent.ID, Count: uint32(len(extent.Sums))}
}

// missingExtents returns the extents that cannot be read.
func (fx *disksFixture) missingExtents() (missing []blockstore.Extent) {
	fx.t.Helper()
	for _, extent := range fx.extents {
		buf := make([]byte, len(extent.Data))
		switch err := fx.Get(fx.t.Context(), wholeSpan(extent), buf); {
		case errors.Is(err, fault.NotExist):
			missing = append(missing, extent)
		case err != nil || !bytes.Equal(buf, extent.Data):
			fx.t.Errorf("extent %v has other bytes: %v", extent.ID, err)
		}
	}
	return missing
}

func (fx *disksFixture) requireMissing(n int) {
	fx.t.Helper()
	if got := len(fx.missingExtents()); got != n {
		fx.t.Fatalf("%d extents are missing, want %d: %+v", got, n, fx.Disks())
	}
}

func (fx *disksFixture) diskInfo(path string) DiskInfo {
	fx.t.Helper()
	info, err := fx.Find(path)
	must(fx.t, err)
	return info
}

// extentsOn returns the number of whole extents on a disk.
func (fx *disksFixture) extentsOn(path string) int {
	return int(fx.diskInfo(path).Stored / (20 * blockstore.Size))
}

func (fx *disksFixture) pollAllDisks() {
	for range 2 {
		for _, m := range fx.Store.allMembers() {
			fx.pollDisk(m)
		}
	}
}

// unmount leaves an empty directory at path. It returns where the store is now.
func (fx *disksFixture) unmount(path string) string {
	unmountedDir := fx.t.TempDir()
	fx.moveStoreFolder(path, unmountedDir)
	return unmountedDir
}

func (fx *disksFixture) moveStoreFolder(from, to string) {
	must(fx.t, os.Rename(filepath.Join(from, Folder), filepath.Join(to, Folder)))
}

func TestStoreMeetsContract(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) blockstore.Store {
		s, err := Open(Options{
			Data:  t.TempDir(),
			First: segment.Options{Capacity: diskLimit},
			Free:  func(string) (int64, error) { return 1 << 40, nil },
		})
		must(t, err)
		t.Cleanup(func() { must(t, s.Close()) })
		must(t, s.Apply([]DiskSpec{{t.TempDir(), diskLimit}}))
		return s
	})
}

func TestMissingDiskLosesOnlyItsOwnExtents(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.putExtents()
	extentsOnB := fx.extentsOn(fx.diskB)
	if extentsOnB < 10 || extentsOnB > 30 {
		t.Fatalf("%d of 60 extents are on one of three equal disks", extentsOnB)
	}

	_, capacityBefore, _ := fx.Measure()
	unmountedDir := fx.unmount(fx.diskB)
	fx.pollAllDisks()
	fx.requireMissing(extentsOnB)
	if _, capacity, _ := fx.Measure(); capacity != capacityBefore-diskLimit || fx.Losses() != 1 ||
		fx.diskInfo(fx.diskB).State != Missing || !fx.IsAwaitingDisk() {
		t.Errorf("capacity %d of %d, %d losses, %+v", capacity, capacityBefore, fx.Losses(), fx.diskInfo(fx.diskB))
	}

	fx.putExtents()
	fx.reopen()
	fx.putExtents()
	if _, err := fx.Add(DiskSpec{fx.diskB, diskLimit}); !errors.Is(err, fault.Conflict) {
		t.Errorf("adding the empty mount point: %v", err)
	}
	if remaining, _ := os.ReadDir(fx.diskB); len(remaining) > 0 {
		t.Errorf("the empty mount point has got %v", remaining)
	}

	fx.clockOffset.Store(int64(time.Hour))
	if fx.IsAwaitingDisk() {
		t.Error("the disk is awaited after its grace time")
	}
	if remaining, err := fx.Purge(t.Context()); err != nil || remaining == 0 {
		t.Errorf("nothing is left to purge while a disk is away: %v", err)
	}

	fx.moveStoreFolder(unmountedDir, fx.diskB)
	fx.pollAllDisks()
	fx.requireMissing(0)
}

func TestReturnedDiskAppliesMissedDeletes(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ctx := t.Context()
	fx.putExtents()
	unmountedDir := fx.unmount(fx.diskB)
	fx.pollAllDisks()

	missing := fx.missingExtents()
	deleted, putAgain, putElsewhere, duplicated := missing[0], missing[1], missing[2], missing[3]
	must(t, fx.Delete(ctx, wholeSpan(deleted), wholeSpan(putAgain), wholeSpan(putElsewhere)))
	must(t, fx.Put(ctx, putElsewhere, duplicated))

	fx.stateIsStale.Store(true)
	fx.moveStoreFolder(unmountedDir, fx.diskB)
	fx.pollAllDisks()
	fx.runMoves(ctx)
	fx.requireMissing(0) // it may be the last copy

	must(t, fx.Put(ctx, putAgain))
	if fx.extentsOn(fx.diskB) != len(missing)-2 { // another disk has two of them
		t.Fatalf("the disk has %d of its %d extents", fx.extentsOn(fx.diskB), len(missing))
	}

	fx.reopen()
	fx.stateIsStale.Store(false)
	if !fx.runMoves(ctx) {
		t.Error("work is left")
	}
	if stillMissing := fx.missingExtents(); len(stillMissing) != 1 || stillMissing[0].ID != deleted.ID {
		t.Errorf("%d extents are missing, want the freed one", len(stillMissing))
	}
	if live := fx.Usage().Live; live != 59*20*blockstore.Size {
		t.Errorf("%d bytes are stored: some extent is there twice", live)
	}
}

func TestSwappedClonedAndForeignDisksAreRecognized(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	foreignDir := t.TempDir()
	fx.putExtents()

	extent := fx.diskInfo(fx.diskB)
	unmountedDir := fx.unmount(fx.diskB)
	fx.moveStoreFolder(fx.diskC, fx.diskB)
	fx.moveStoreFolder(unmountedDir, fx.diskC)
	fx.pollAllDisks()
	fx.requireMissing(0)
	if swapped := fx.diskInfo(extent.ID); swapped.Path != fx.diskC {
		t.Fatalf("after the swap: %+v", swapped)
	}

	clone := t.TempDir()
	must(t, os.CopyFS(clone, os.DirFS(fx.diskB)))
	if _, err := fx.Add(DiskSpec{clone, diskLimit}); !errors.Is(err, fault.Conflict) {
		t.Errorf("adding a clone: %v", err)
	}

	// The clone and the original each get extents that the other lacks. The original's stream is the longer one.
	countBefore := fx.extentsOn(fx.diskB)
	fx.putExtents()
	fx.putExtents()
	onlyOriginal := fx.extentsOn(fx.diskB) - countBefore
	original := fx.unmount(fx.diskB)
	fx.moveStoreFolder(clone, fx.diskB)
	fx.pollAllDisks()
	fx.requireMissing(onlyOriginal)

	fx.putExtents()
	onlyClone := fx.extentsOn(fx.diskB) - countBefore
	fx.unmount(fx.diskB)
	fx.moveStoreFolder(original, fx.diskB)
	fx.pollAllDisks()
	fx.requireMissing(onlyClone)

	foreign, err := segment.Open(filepath.Join(foreignDir, Folder), segment.Options{Owner: "you"})
	must(t, err)
	must(t, foreign.Close())
	if _, err := fx.Add(DiskSpec{foreignDir, diskLimit}); !errors.Is(err, fault.Conflict) {
		t.Errorf("adding another peer's disk: %v", err)
	}

	fx.unmount(fx.diskB)
	fx.moveStoreFolder(foreignDir, fx.diskB)
	fx.pollAllDisks()
	if info := fx.diskInfo(fx.diskB); info.State != Missing || !strings.Contains(info.Problem, "another peer") {
		t.Errorf("%+v", info)
	}
}

func TestAddRefusesUnsuitableDirectories(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	file := filepath.Join(fx.diskB, "file")
	must(t, os.WriteFile(file, nil, 0o600))

	for spec, want := range map[DiskSpec]fault.Kind{
		{t.TempDir(), 0}:                          fault.Refused, // the same file system
		{t.TempDir(), 1 << 50}:                    fault.Refused,
		{filepath.Join(fx.diskB, "x"), diskLimit}: fault.NotExist,
		{file, diskLimit}:                         fault.Invalid,
		{"relative", diskLimit}:                   fault.Invalid,
		{fx.diskB + "\x1b[2J", diskLimit}:         fault.Invalid,
	} {
		_, err := fx.Add(spec)
		if checkErr := Check(fx.options, []DiskSpec{spec}); !errors.Is(err, want) || !errors.Is(checkErr, want) {
			t.Errorf("%+v: %v and %v, want %v", spec, err, checkErr, want)
		}
	}

	if err := fx.Remove(fx.Disks()[0].ID, true); !errors.Is(err, fault.Refused) {
		t.Errorf("removing the data directory: %v", err)
	}
}

func TestDisksOnOneFileSystemShareItsSpace(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.options.Free = func(string) (int64, error) { return diskLimit, nil }
	fx.options.First.Free = func() (int64, error) { return diskLimit, nil }
	fx.reopen()
	if _, capacity, reserve := fx.Measure(); capacity-reserve > diskLimit || capacity-reserve < diskLimit/2 {
		t.Errorf("capacity %d, reserve %d, and %d are free", capacity, reserve, diskLimit)
	}
}

// A failed disk returns its synced extents. A writer must notice that the others are gone.
func TestFailedDiskStillServesSyncedExtents(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ctx := t.Context()
	fx.putExtents()
	synced := fx.extentsOn(fx.diskB)
	for n := uint64(100); fx.extentsOn(fx.diskB) == synced; n++ {
		fx.extents = append(fx.extents, storetest.Extent(n, 20))
		must(t, fx.Put(ctx, fx.extents[len(fx.extents)-1]))
	}

	fx.loseDisk(fx.openDiskOf(fx.memberAt(fx.diskB)), Failed, syscall.EIO.Error())
	must(t, fx.Sync(ctx))
	fx.pollAllDisks()
	fx.requireMissing(1)
	if fx.Losses() != 1 || fx.IsAwaitingDisk() || fx.Failed() != nil ||
		fx.Usage().Live > int64(len(fx.extents)-synced)*20*blockstore.Size {
		t.Errorf("%d losses, %v: %+v", fx.Losses(), fx.Failed(), fx.Disks())
	}

	for _, extent := range fx.extents {
		must(t, fx.Rescue(ctx, extent.ID))
	}

	must(t, fx.Remove(fx.diskInfo(fx.diskB).ID, false))
	fx.requireMissing(1)
	if hasSegments, err := segment.HasSegments(filepath.Join(fx.diskB, Folder)); err != nil || !hasSegments {
		t.Errorf("the files of a disk that was given up are gone: %v", err)
	}

	_, err := fx.Add(DiskSpec{fx.diskB, diskLimit})
	must(t, err)
	fx.requireMissing(0)
}

func TestHungDiskIsMarkedMissing(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	d := fx.openDiskOf(fx.memberAt(fx.diskB))
	release := make(chan struct{})
	defer close(release)
	wait := fx.startUnlessLost(t.Context(), d, func() error { <-release; return nil })
	d.checkSeq.Add(1)

	var hangs map[*diskWithOpenStore]hangState
	for range loseAfterChecks + 1 {
		if !fx.AllDisksInUse() {
			t.Fatal("it was lost too early")
		}
		hangs = fx.loseHungDisks(hangs)
	}

	if info := fx.diskInfo(fx.diskB); info.State != Missing || fx.diskInfo(fx.diskC).State != OK {
		t.Fatalf("%+v", fx.Disks())
	}
	must(t, wait())
}

func TestDiskRemovalMovesExtentsAcrossRestart(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ctx := t.Context()
	fx.putExtents()

	var partialSpans []blockstore.Span
	for n := range uint64(12) {
		extent := storetest.Sealed(1000+n, 20)
		must(t, fx.Put(ctx, extent))
		partialSpans = append(partialSpans, blockstore.Span{Extent: extent.ID, First: 3, Count: 14})
	}
	must(t, fx.Delete(ctx, partialSpans...))
	liveBytes := fx.Usage().Live

	must(t, fx.Remove(fx.diskInfo(fx.diskB).ID, false))
	d := fx.openDiskOf(fx.memberAt(fx.diskB))
	list, err := listPage(ctx, d.Store, blockstore.ID{})
	must(t, err)
	_, err = fx.copyExtent(ctx, d, list[0].id, false) // the process ends before the old copy is deleted
	must(t, err)

	fx.reopen()
	if !fx.runMoves(ctx) || fx.Usage().Live != liveBytes {
		t.Fatalf("%d of %d bytes: %+v", fx.Usage().Live, liveBytes, fx.Disks())
	}

	fx.reopen()
	must(t, fx.Apply([]DiskSpec{{fx.diskB, diskLimit}, {fx.diskC, diskLimit}}))
	fx.requireMissing(0)
	if leftovers, _ := os.ReadDir(fx.diskB); len(leftovers) > 0 || len(fx.Disks()) != 2 {
		t.Errorf("%v is left: %+v", leftovers, fx.Disks())
	}
	if note, blocks, err := fx.OwnerOf(ctx, list[0].id); err != nil || blocks != 20 || note.Session != 3 {
		t.Errorf("the note of a moved extent: %+v, %d blocks, %v", note, blocks, err)
	}

	fx.options.First.Capacity = fx.diskInfo(fx.options.Data).Stored + 1<<17
	fx.reopen()
	if err := fx.Remove(fx.diskInfo(fx.diskC).ID, false); !errors.Is(err, fault.NoSpace) ||
		fx.diskInfo(fx.diskC).State != OK {
		t.Errorf("without room: %v", err)
	}
}

func TestRemovalWaitsForRottenExtent(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ctx := t.Context()
	fx.putExtents()
	files, _ := filepath.Glob(filepath.Join(fx.diskB, Folder, "*.seg"))
	file, err := os.OpenFile(files[0], os.O_WRONLY, 0)
	must(t, err)
	_, err = file.WriteAt([]byte("rot"), 2000)
	must(t, errors.Join(err, file.Close()))

	id := fx.diskInfo(fx.diskB).ID
	must(t, fx.Remove(id, false))
	if fx.runMoves(ctx) || fx.extentsOn(fx.diskB) != 1 || fx.badReports.Load() == 0 ||
		fx.diskInfo(fx.diskB).Problem == "" {
		t.Fatalf("%+v", fx.Disks())
	}

	must(t, fx.Remove(id, true))
	if !fx.runMoves(ctx) || fx.Usage().Live < (60*20-blockstore.RunBlocks)*blockstore.Size {
		t.Errorf("%+v", fx.Disks())
	}
}

// While data moves, no read misses an extent, and no delete is undone.
func TestRemovalHidesNoExtentAndUndoesNoDelete(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.putExtents()

	var toDelete []blockstore.Span
	for n := range uint64(200) {
		extent := storetest.Extent(1000+n, 4)
		must(t, fx.Put(t.Context(), extent))
		toDelete = append(toDelete, wholeSpan(extent))
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running, deleting sync.WaitGroup
	running.Go(func() { _ = fx.Run(ctx) })
	defer running.Wait()
	defer cancel()

	must(t, fx.Remove(fx.diskInfo(fx.diskB).ID, false))
	must(t, fx.Remove(fx.diskInfo(fx.diskC).ID, false))
	deleting.Go(func() {
		for _, s := range toDelete {
			if err := fx.Delete(ctx, s); err != nil {
				t.Error(err)
			}
		}
	})

	for len(fx.Disks()) > 1 {
		fx.requireMissing(0)
		time.Sleep(time.Millisecond) // leaves the processor to the mover
	}
	deleting.Wait()
	if live := fx.Usage().Live; live != 60*20*blockstore.Size {
		t.Errorf("%d bytes are stored", live)
	}
}

func TestDamagedDeletesAreSkipped(t *testing.T) {
	var b []byte
	for i := range uint32(3) {
		b = appendSpan(b, blockstore.Span{Extent: blockstore.ID{1}, First: i, Count: 1})
	}
	for cut := 1; cut < spanBytes; cut++ {
		got, intact := decodeSpans(append(bytes.Clone(b[:spanBytes+cut]), b[2*spanBytes:]...))
		if intact || len(got) != 2 || got[1].First != 2 {
			t.Errorf("cut at %d: %v, %t", cut, got, intact)
		}
	}
}
