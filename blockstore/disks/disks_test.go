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
	r := &disksFixture{t: t, diskB: t.TempDir(), diskC: t.TempDir()}
	r.options = Options{
		Data:     t.TempDir(),
		Grace:    time.Hour,
		Outdated: r.approveMissedDeletes,
		First:    segment.Options{Owner: "me", Capacity: diskLimit, OnBad: func(blockstore.ID) { r.badReports.Add(1) }},
		Free:     func(string) (int64, error) { return 1 << 40, nil },
		Now:      func() time.Time { return time.Now().Add(time.Duration(r.clockOffset.Load())) },
	}
	r.reopen()
	t.Cleanup(func() { must(t, r.Close()) })
	must(t, r.Apply([]DiskSpec{{r.diskB, diskLimit}, {r.diskC, diskLimit}}))
	return r
}

func (r *disksFixture) approveMissedDeletes(
	_ context.Context, all []blockstore.Span, drop func([]blockstore.Span) error,
) (bool, error) {
	if r.stateIsStale.Load() {
		return false, nil
	}
	return true, drop(all)
}

func (r *disksFixture) reopen() {
	r.t.Helper()
	if r.Store != nil {
		must(r.t, r.Close())
	}
	var err error
	r.Store, err = Open(r.options)
	must(r.t, err)
}

// putExtents puts 60 more extents, plain and sealed, and syncs them.
func (r *disksFixture) putExtents() {
	r.t.Helper()
	for range 60 {
		n := uint64(len(r.extents) + 1)
		b := storetest.Extent(n, 20)
		if n%2 == 0 {
			b = storetest.Sealed(n, 20)
		}
		must(r.t, r.Put(r.t.Context(), b))
		r.extents = append(r.extents, b)
	}
	must(r.t, r.Sync(r.t.Context()))
}

func wholeSpan(b blockstore.Extent) blockstore.Span {
	return blockstore.Span{Extent: b.ID, Count: uint32(len(b.Sums))}
}

// missingExtents returns the extents that cannot be read.
func (r *disksFixture) missingExtents() (list []blockstore.Extent) {
	r.t.Helper()
	for _, b := range r.extents {
		p := make([]byte, len(b.Data))
		switch err := r.Get(r.t.Context(), wholeSpan(b), p); {
		case errors.Is(err, fault.NotExist):
			list = append(list, b)
		case err != nil || !bytes.Equal(p, b.Data):
			r.t.Errorf("extent %v has other bytes: %v", b.ID, err)
		}
	}
	return list
}

func (r *disksFixture) requireMissing(n int) {
	r.t.Helper()
	if got := len(r.missingExtents()); got != n {
		r.t.Fatalf("%d extents are missing, want %d: %+v", got, n, r.Disks())
	}
}

func (r *disksFixture) diskInfo(path string) DiskInfo {
	r.t.Helper()
	i, err := r.Find(path)
	must(r.t, err)
	return i
}

// extentsOn returns the number of whole extents on a disk.
func (r *disksFixture) extentsOn(path string) int {
	return int(r.diskInfo(path).Stored / (20 * blockstore.Size))
}

func (r *disksFixture) pollAllDisks() {
	for range 2 {
		for _, m := range r.Store.allMembers() {
			r.pollDisk(m)
		}
	}
}

// unmount leaves an empty directory at path. It returns where the store is now.
func (r *disksFixture) unmount(path string) string {
	away := r.t.TempDir()
	r.moveStoreFolder(path, away)
	return away
}

func (r *disksFixture) moveStoreFolder(from, to string) {
	must(r.t, os.Rename(filepath.Join(from, Folder), filepath.Join(to, Folder)))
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
	r := newFixture(t)
	r.putExtents()
	share := r.extentsOn(r.diskB)
	if share < 10 || share > 30 {
		t.Fatalf("%d of 60 extents are on one of three equal disks", share)
	}

	_, before, _ := r.Measure()
	away := r.unmount(r.diskB)
	r.pollAllDisks()
	r.requireMissing(share)
	if _, now, _ := r.Measure(); now != before-diskLimit || r.Losses() != 1 || r.diskInfo(r.diskB).State != Missing ||
		!r.IsAwaitingDisk() {
		t.Errorf("capacity %d of %d, %d losses, %+v", now, before, r.Losses(), r.diskInfo(r.diskB))
	}

	r.putExtents()
	r.reopen()
	r.putExtents()
	if _, err := r.Add(DiskSpec{r.diskB, diskLimit}); !errors.Is(err, fault.Conflict) {
		t.Errorf("adding the empty mount point: %v", err)
	}
	if left, _ := os.ReadDir(r.diskB); len(left) > 0 {
		t.Errorf("the empty mount point has got %v", left)
	}

	r.clockOffset.Store(int64(time.Hour))
	if r.IsAwaitingDisk() {
		t.Error("the disk is awaited after its grace time")
	}
	if left, err := r.Purge(t.Context()); err != nil || left == 0 {
		t.Errorf("nothing is left to purge while a disk is away: %v", err)
	}

	r.moveStoreFolder(away, r.diskB)
	r.pollAllDisks()
	r.requireMissing(0)
}

func TestReturnedDiskAppliesMissedDeletes(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	r.putExtents()
	away := r.unmount(r.diskB)
	r.pollAllDisks()

	gone := r.missingExtents()
	freed, again, elsewhere, twice := gone[0], gone[1], gone[2], gone[3]
	must(t, r.Delete(ctx, wholeSpan(freed), wholeSpan(again), wholeSpan(elsewhere)))
	must(t, r.Put(ctx, elsewhere, twice))

	r.stateIsStale.Store(true)
	r.moveStoreFolder(away, r.diskB)
	r.pollAllDisks()
	r.runMoves(ctx)
	r.requireMissing(0) // it may be the last copy

	must(t, r.Put(ctx, again))
	if r.extentsOn(r.diskB) != len(gone)-2 { // another disk has two of them
		t.Fatalf("the disk has %d of its %d extents", r.extentsOn(r.diskB), len(gone))
	}

	r.reopen()
	r.stateIsStale.Store(false)
	if !r.runMoves(ctx) {
		t.Error("work is left")
	}
	if left := r.missingExtents(); len(left) != 1 || left[0].ID != freed.ID {
		t.Errorf("%d extents are missing, want the freed one", len(left))
	}
	if live := r.Usage().Live; live != 59*20*blockstore.Size {
		t.Errorf("%d bytes are stored: some extent is there twice", live)
	}
}

func TestSwappedClonedAndForeignDisksAreRecognized(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	other := t.TempDir()
	r.putExtents()

	b := r.diskInfo(r.diskB)
	away := r.unmount(r.diskB)
	r.moveStoreFolder(r.diskC, r.diskB)
	r.moveStoreFolder(away, r.diskC)
	r.pollAllDisks()
	r.requireMissing(0)
	if now := r.diskInfo(b.ID); now.Path != r.diskC {
		t.Fatalf("after the swap: %+v", now)
	}

	clone := t.TempDir()
	must(t, os.CopyFS(clone, os.DirFS(r.diskB)))
	if _, err := r.Add(DiskSpec{clone, diskLimit}); !errors.Is(err, fault.Conflict) {
		t.Errorf("adding a clone: %v", err)
	}

	// The clone and the original each get extents that the other lacks. The original's stream is the longer one.
	before := r.extentsOn(r.diskB)
	r.putExtents()
	r.putExtents()
	onlyOriginal := r.extentsOn(r.diskB) - before
	original := r.unmount(r.diskB)
	r.moveStoreFolder(clone, r.diskB)
	r.pollAllDisks()
	r.requireMissing(onlyOriginal)

	r.putExtents()
	onlyClone := r.extentsOn(r.diskB) - before
	r.unmount(r.diskB)
	r.moveStoreFolder(original, r.diskB)
	r.pollAllDisks()
	r.requireMissing(onlyClone)

	foreign, err := segment.Open(filepath.Join(other, Folder), segment.Options{Owner: "you"})
	must(t, err)
	must(t, foreign.Close())
	if _, err := r.Add(DiskSpec{other, diskLimit}); !errors.Is(err, fault.Conflict) {
		t.Errorf("adding another peer's disk: %v", err)
	}

	r.unmount(r.diskB)
	r.moveStoreFolder(other, r.diskB)
	r.pollAllDisks()
	if i := r.diskInfo(r.diskB); i.State != Missing || !strings.Contains(i.Problem, "another peer") {
		t.Errorf("%+v", i)
	}
}

func TestAddRefusesUnsuitableDirectories(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	file := filepath.Join(r.diskB, "file")
	must(t, os.WriteFile(file, nil, 0o600))

	for at, want := range map[DiskSpec]fault.Kind{
		{t.TempDir(), 0}:                         fault.Refused, // the same file system
		{t.TempDir(), 1 << 50}:                   fault.Refused,
		{filepath.Join(r.diskB, "x"), diskLimit}: fault.NotExist,
		{file, diskLimit}:                        fault.Invalid,
		{"relative", diskLimit}:                  fault.Invalid,
		{r.diskB + "\x1b[2J", diskLimit}:         fault.Invalid,
	} {
		_, err := r.Add(at)
		if checked := Check(r.options, []DiskSpec{at}); !errors.Is(err, want) || !errors.Is(checked, want) {
			t.Errorf("%+v: %v and %v, want %v", at, err, checked, want)
		}
	}

	if err := r.Remove(r.Disks()[0].ID, true); !errors.Is(err, fault.Refused) {
		t.Errorf("removing the data directory: %v", err)
	}
}

func TestDisksOnOneFileSystemShareItsSpace(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.options.Free = func(string) (int64, error) { return diskLimit, nil }
	r.options.First.Free = func() (int64, error) { return diskLimit, nil }
	r.reopen()
	if _, capacity, reserve := r.Measure(); capacity-reserve > diskLimit || capacity-reserve < diskLimit/2 {
		t.Errorf("capacity %d, reserve %d, and %d are free", capacity, reserve, diskLimit)
	}
}

// A failed disk returns its synced extents. A writer must notice that the others are gone.
func TestFailedDiskStillServesSyncedExtents(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	r.putExtents()
	synced := r.extentsOn(r.diskB)
	for n := uint64(100); r.extentsOn(r.diskB) == synced; n++ {
		r.extents = append(r.extents, storetest.Extent(n, 20))
		must(t, r.Put(ctx, r.extents[len(r.extents)-1]))
	}

	r.loseDisk(r.openDiskOf(r.memberAt(r.diskB)), Failed, syscall.EIO.Error())
	must(t, r.Sync(ctx))
	r.pollAllDisks()
	r.requireMissing(1)
	if r.Losses() != 1 || r.IsAwaitingDisk() || r.Failed() != nil ||
		r.Usage().Live > int64(len(r.extents)-synced)*20*blockstore.Size {
		t.Errorf("%d losses, %v: %+v", r.Losses(), r.Failed(), r.Disks())
	}

	for _, b := range r.extents {
		must(t, r.Rescue(ctx, b.ID))
	}

	must(t, r.Remove(r.diskInfo(r.diskB).ID, false))
	r.requireMissing(1)
	if used, err := segment.HasSegments(filepath.Join(r.diskB, Folder)); err != nil || !used {
		t.Errorf("the files of a disk that was given up are gone: %v", err)
	}

	_, err := r.Add(DiskSpec{r.diskB, diskLimit})
	must(t, err)
	r.requireMissing(0)
}

func TestHungDiskIsMarkedMissing(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	d := r.openDiskOf(r.memberAt(r.diskB))
	release := make(chan struct{})
	defer close(release)
	wait := r.startUnlessLost(t.Context(), d, func() error { <-release; return nil })
	d.checkSeq.Add(1)

	var hangs map[*diskWithOpenStore]hangState
	for range loseAfterChecks + 1 {
		if !r.AllDisksInUse() {
			t.Fatal("it was lost too early")
		}
		hangs = r.loseHungDisks(hangs)
	}

	if i := r.diskInfo(r.diskB); i.State != Missing || r.diskInfo(r.diskC).State != OK {
		t.Fatalf("%+v", r.Disks())
	}
	must(t, wait())
}

func TestDiskRemovalMovesExtentsAcrossRestart(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	r.putExtents()

	var partly []blockstore.Span
	for n := range uint64(12) {
		b := storetest.Sealed(1000+n, 20)
		must(t, r.Put(ctx, b))
		partly = append(partly, blockstore.Span{Extent: b.ID, First: 3, Count: 14})
	}
	must(t, r.Delete(ctx, partly...))
	live := r.Usage().Live

	must(t, r.Remove(r.diskInfo(r.diskB).ID, false))
	d := r.openDiskOf(r.memberAt(r.diskB))
	list, err := listPage(ctx, d.Store, blockstore.ID{})
	must(t, err)
	_, err = r.copyExtent(ctx, d, list[0].id, false) // the process ends before the old copy is deleted
	must(t, err)

	r.reopen()
	if !r.runMoves(ctx) || r.Usage().Live != live {
		t.Fatalf("%d of %d bytes: %+v", r.Usage().Live, live, r.Disks())
	}

	r.reopen()
	must(t, r.Apply([]DiskSpec{{r.diskB, diskLimit}, {r.diskC, diskLimit}}))
	r.requireMissing(0)
	if left, _ := os.ReadDir(r.diskB); len(left) > 0 || len(r.Disks()) != 2 {
		t.Errorf("%v is left: %+v", left, r.Disks())
	}
	if note, blocks, err := r.OwnerOf(ctx, list[0].id); err != nil || blocks != 20 || note.Session != 3 {
		t.Errorf("the note of a moved extent: %+v, %d blocks, %v", note, blocks, err)
	}

	r.options.First.Capacity = r.diskInfo(r.options.Data).Stored + 1<<17
	r.reopen()
	if err := r.Remove(r.diskInfo(r.diskC).ID, false); !errors.Is(err, fault.NoSpace) ||
		r.diskInfo(r.diskC).State != OK {
		t.Errorf("without room: %v", err)
	}
}

func TestRemovalWaitsForRottenExtent(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	r.putExtents()
	files, _ := filepath.Glob(filepath.Join(r.diskB, Folder, "*.seg"))
	f, err := os.OpenFile(files[0], os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt([]byte("rot"), 2000)
	must(t, errors.Join(err, f.Close()))

	id := r.diskInfo(r.diskB).ID
	must(t, r.Remove(id, false))
	if r.runMoves(ctx) || r.extentsOn(r.diskB) != 1 || r.badReports.Load() == 0 || r.diskInfo(r.diskB).Problem == "" {
		t.Fatalf("%+v", r.Disks())
	}

	must(t, r.Remove(id, true))
	if !r.runMoves(ctx) || r.Usage().Live < (60*20-blockstore.RunBlocks)*blockstore.Size {
		t.Errorf("%+v", r.Disks())
	}
}

// While data moves, no read misses an extent, and no delete is undone.
func TestRemovalHidesNoExtentAndUndoesNoDelete(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.putExtents()

	var toDelete []blockstore.Span
	for n := range uint64(200) {
		b := storetest.Extent(1000+n, 4)
		must(t, r.Put(t.Context(), b))
		toDelete = append(toDelete, wholeSpan(b))
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running, deleting sync.WaitGroup
	running.Go(func() { _ = r.Run(ctx) })
	defer running.Wait()
	defer cancel()

	must(t, r.Remove(r.diskInfo(r.diskB).ID, false))
	must(t, r.Remove(r.diskInfo(r.diskC).ID, false))
	deleting.Go(func() {
		for _, s := range toDelete {
			if err := r.Delete(ctx, s); err != nil {
				t.Error(err)
			}
		}
	})

	for len(r.Disks()) > 1 {
		r.requireMissing(0)
		time.Sleep(time.Millisecond) // leaves the processor to the mover
	}
	deleting.Wait()
	if live := r.Usage().Live; live != 60*20*blockstore.Size {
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
