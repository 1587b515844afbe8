package segment

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// Writers, readers and deleters work while one segment after another is compacted. No live extent is ever missing.
func TestCompactionUnderLoadHidesNoLiveExtent(t *testing.T) {
	s := openStore(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New(), SegmentBytes: 64 << 10})
	stop := make(chan struct{})
	var compactions int
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			compacted, err := s.Compact(ctx)
			if err != nil {
				t.Error(err)
				return
			}
			if compacted {
				compactions++
			}
		}
	})

	var workers sync.WaitGroup
	seed := testenv.Seed(t)
	for worker := range 3 {
		workers.Go(func() {
			rng := rand.New(rand.NewPCG(seed, uint64(worker)))
			liveExtents := map[blockstore.ID]blockstore.Extent{}
			buf := make([]byte, blockstore.SealedBytes(20))
			for i := range 400 {
				extent := storetest.RandomExtent(rng, uint64(worker)<<40|uint64(i)<<20|rng.Uint64N(1<<20),
					1+rng.IntN(20))
				if err := s.Put(ctx, extent); err != nil {
					t.Error(err)
					return
				}
				liveExtents[extent.ID] = extent

				for id, old := range liveExtents {
					if err := s.Get(ctx, blockstore.Span{Extent: id, Count: uint32(len(old.Sums))},
						buf[:len(old.Data)]); err != nil ||
						!bytes.Equal(buf[:len(old.Data)], old.Data) {
						t.Errorf("%v: %v", id, err)
						return
					}
					if len(liveExtents) > 12 {
						if err := s.Delete(ctx, blockstore.Span{Extent: id, Count: blockstore.MaxBlocks}); err != nil {
							t.Error(err)
							return
						}
						delete(liveExtents, id)
					}
				}
			}
		})
	}

	workers.Wait()
	close(stop)
	wg.Wait()
	if compactions < 5 {
		t.Errorf("only %d compactions", compactions)
	}
}

// Compaction of segments with a tenth alive leaves files of about the size of the live extents.
func TestCompactionFreesSpace(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir, Options{SegmentBytes: 1 << 20})
	var kept []blockstore.Extent
	for i := range uint64(100) {
		extent := storetest.Extent(i+1, 200)
		must(t, s.Put(ctx, extent))
		if i%10 == 0 {
			kept = append(kept, extent)
			continue
		}
		must(t, s.Delete(ctx, blockstore.Span{Extent: extent.ID, Count: 200}))
	}

	halfDeleted := kept[0]
	must(t, s.Delete(ctx, blockstore.Span{Extent: halfDeleted.ID, First: 50, Count: 100}))
	for {
		compacted, err := s.Compact(ctx)
		must(t, err)
		if !compacted {
			break
		}
	}

	usage := s.Usage()
	var fileBytes int64
	names, _ := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix))
	for _, name := range names {
		i, err := os.Stat(name)
		must(t, err)
		fileBytes += i.Size()
	}
	if usage.Disk != fileBytes || usage.Disk > 4*usage.Live {
		t.Fatalf("usage %+v, files %d", usage, fileBytes)
	}

	for _, extent := range kept[1:] {
		must(t, s.Get(ctx, blockstore.Span{Extent: extent.ID, Count: 200}, make([]byte, len(extent.Data))))
	}
	must(t, s.Get(ctx, blockstore.Span{Extent: halfDeleted.ID, First: 150, Count: 50}, make([]byte, 50*512)))
	err := s.Get(ctx, blockstore.Span{Extent: halfDeleted.ID, First: 149, Count: 1}, make([]byte, 512))
	if fault.KindOf(err) != fault.NotExist {
		t.Fatalf("a dead block: %v", err)
	}
}

// A rotten block is still detected as rotten after compaction, and its neighbours are intact.
func TestRottenBlockStaysDetectableAfterCompaction(t *testing.T) {
	d := disktest.NewMemory()
	var reported []blockstore.ID
	s := openStore(t, "", Options{
		Disk:         d,
		KV:           mem.New(),
		SegmentBytes: 8 << 10,
		OnBad:        func(id blockstore.ID) { reported = append(reported, id) },
	})
	extent := storetest.Extent(1, 8)
	filler := storetest.Extent(2, 20)
	must(t, s.Put(ctx, extent, filler))
	h := recordHeader{heldBlocks: 8}
	d.FlipBit(segmentName(1), h.dataOffset()+3*512, 0)
	must(t, s.Put(ctx, storetest.Extent(3, 1))) // goes to the next segment
	must(t, s.Delete(ctx, blockstore.Span{Extent: filler.ID, Count: 20}))

	if compacted, err := s.Compact(ctx); !compacted || err != nil {
		t.Fatal(compacted, err)
	}
	if fileExists(t, d, segmentName(1)) {
		t.Fatal("the segment is still there")
	}
	if !slices.Equal(reported, []blockstore.ID{extent.ID}) {
		t.Errorf("reported %v", reported)
	}

	for i := range uint32(8) {
		err := s.Get(ctx, blockstore.Span{Extent: extent.ID, First: i, Count: 1}, make([]byte, 512))
		if corrupt := fault.KindOf(err) == fault.Corrupt; corrupt != (i == 3) || (!corrupt && err != nil) {
			t.Errorf("block %d: %v", i, err)
		}
	}
}

// misreadingDisk is a disk whose page cache has a wrong byte at one place until it is dropped.
type misreadingDisk struct {
	disk.Disk
	badOffset int64 // 0: none
}

type misreadingFile struct {
	disk.File
	owner *misreadingDisk
}

func (d *misreadingDisk) Open(name string, create bool) (disk.File, error) {
	f, err := d.Disk.Open(name, create)
	return misreadingFile{f, d}, err
}

func (f misreadingFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if at := f.owner.badOffset; at > 0 && off <= at && at < off+int64(n) {
		p[at-off] ^= 1
	}
	return n, err
}

func (misreadingFile) ReadAhead(_, _ int64)      {}
func (misreadingFile) StartWriteback(_, _ int64) {}
func (f misreadingFile) DropPages(off, n int64) {
	if off <= f.owner.badOffset && f.owner.badOffset < off+n {
		f.owner.badOffset = 0
	}
}

// A single misread does not become rot when the record is moved.
func TestCompactionRetriesMisread(t *testing.T) {
	d := &misreadingDisk{Disk: disktest.NewMemory()}
	badReports := 0
	s := openStore(t, "", Options{
		Disk:         d,
		KV:           mem.New(),
		SegmentBytes: 8 << 10,
		OnBad:        func(blockstore.ID) { badReports++ },
	})
	extent, filler := storetest.Extent(1, 8), storetest.Extent(2, 20)
	must(t, s.Put(ctx, extent, filler))
	must(t, s.Put(ctx, storetest.Extent(3, 1))) // goes to the next segment
	must(t, s.Delete(ctx, wholeSpan(filler)))
	h := recordHeader{heldBlocks: 8}
	d.badOffset = h.dataOffset() + 3*blockstore.Size

	if compacted, err := s.Compact(ctx); !compacted || err != nil || fileExists(t, d, segmentName(1)) {
		t.Fatal(compacted, err)
	}
	if err := getExtent(s, extent); err != nil || badReports > 0 {
		t.Errorf("%v, %d bad", err, badReports)
	}
}

// A segment with unreadable records stays where it is.
func TestCompactionLeavesUnreadableSegment(t *testing.T) {
	d := disktest.NewMemory()
	s := openStore(t, "", Options{Disk: d, KV: mem.New(), SegmentBytes: 8 << 10})
	extent, filler := storetest.Extent(1, 4), storetest.Extent(2, 20)
	must(t, s.Put(ctx, extent, filler))
	d.FlipBit(segmentName(1), 80, 0) // the header of extent
	must(t, s.Put(ctx, storetest.Extent(3, 1)))
	must(t, s.Delete(ctx, blockstore.Span{Extent: filler.ID, Count: 20}))

	if _, err := s.Compact(ctx); fault.KindOf(err) != fault.Corrupt {
		t.Fatalf("%v, want corrupt", err)
	}
	if compacted, err := s.Compact(ctx); compacted || err != nil {
		t.Fatalf("again: %v, %v", compacted, err)
	}
	if !fileExists(t, d, segmentName(1)) {
		t.Fatal("the segment is gone")
	}
}

// badPageDisk is a disk on which some pages of one file are unreadable.
type badPageDisk struct {
	disk.Disk
	name     string
	from, to int64
}

func (d *badPageDisk) Open(name string, create bool) (disk.File, error) {
	f, err := d.Disk.Open(name, create)
	if err != nil || name != d.name {
		return f, err
	}
	return &badPageFile{f, d}, nil
}

type badPageFile struct {
	disk.File
	owner *badPageDisk
}

func (f *badPageFile) ReadAt(p []byte, off int64) (int, error) {
	if off < f.owner.to && off+int64(len(p)) > f.owner.from {
		return int(max(0, f.owner.from-off)), syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

// An unreadable page keeps neither the rest of its segment nor other segments from being compacted. The segment is
// removed once none of its blocks is alive.
func TestCompactionSkipsUnreadablePage(t *testing.T) {
	d := &badPageDisk{Disk: disktest.NewMemory(), name: segmentName(1)}
	var reported []blockstore.ID
	s := openStore(t, "", Options{
		Disk:         d,
		KV:           mem.New(),
		SegmentBytes: 128 << 10,
		OnBad:        func(id blockstore.ID) { reported = append(reported, id) },
	})

	var extents []blockstore.Extent
	for i := range uint64(60) { // two segments and a part of a third
		extent := storetest.Extent(i+1, 10)
		must(t, s.Put(ctx, extent))
		extents = append(extents, extent)
	}

	const kept = 3 // extents before, on and after the page
	for i, extent := range extents[:50] {
		if i >= kept && (i < 30 || i >= 36) { // makes the first segment the emptiest
			must(t, s.Delete(ctx, wholeSpan(extent)))
		}
	}

	entry, err := s.lookup(extents[1].ID)
	must(t, err)
	d.from = entry.offset &^ (pageSize - 1)
	d.to = d.from + pageSize
	if entry.offset+headerSize > d.to || entry.segment != 1 {
		t.Fatalf("the header at %d lies elsewhere", entry.offset)
	}

	if _, err := s.Compact(ctx); fault.KindOf(err) != fault.Corrupt || !slices.Contains(reported, extents[1].ID) {
		t.Fatalf("%v, told %v", err, reported)
	}

	if compacted, err := s.Compact(ctx); !compacted || err != nil || fileExists(t, d, segmentName(2)) {
		t.Fatalf("the next segment: %v, %v", compacted, err)
	}
	must(t, s.Get(ctx, wholeSpan(extents[2]), make([]byte, len(extents[2].Data))))
	if entry, err := s.lookup(extents[2].ID); err != nil || entry.segment == 1 {
		t.Errorf("what lies behind the page was not moved: %+v, %v", entry, err)
	}

	for _, extent := range extents[:kept] {
		must(t, s.Delete(ctx, wholeSpan(extent)))
	}
	if compacted, err := s.Compact(ctx); !compacted || err != nil || fileExists(t, d, segmentName(1)) {
		t.Errorf("nothing in it is alive: %v, %v", compacted, err)
	}
}

// Compaction tries a segment that is unreadable as a whole only once.
func TestUnreadableSegmentIsTriedOnce(t *testing.T) {
	d := &badPageDisk{Disk: disktest.NewMemory(), name: segmentName(1)}
	s := openStore(t, "", Options{Disk: d, KV: mem.New(), SegmentBytes: 4 << 20})
	for i := range uint64(3) {
		extent := storetest.Extent(i+1, 2500)
		must(t, s.Put(ctx, extent))
		must(t, s.Delete(ctx, wholeSpan(extent)))
	}

	d.to = 4 << 20
	if _, err := s.Compact(ctx); fault.KindOf(err) != fault.Corrupt {
		t.Fatal(err)
	}
	if compacted, err := s.Compact(ctx); compacted || err != nil || !fileExists(t, d, segmentName(1)) {
		t.Fatalf("again: %v, %v", compacted, err)
	}
}

// Run syncs and compacts only when its clock ticks, and ends with its context.
func TestRunSyncsAndCompactsOnTicks(t *testing.T) {
	tick := make(chan time.Time)
	s := openStore(t, "", Options{
		Disk:         disktest.NewMemory(),
		KV:           mem.New(),
		SegmentBytes: 8 << 10,
		After:        func(time.Duration) <-chan time.Time { return tick },
	})
	for i := range uint64(20) {
		extent := storetest.Extent(i+1, 8)
		must(t, s.Put(ctx, extent))
		must(t, s.Delete(ctx, blockstore.Span{Extent: extent.ID, Count: 8}))
	}

	before := s.Usage().Disk
	runCtx, cancel := context.WithCancel(ctx)
	done := make(chan error)
	go func() { done <- s.Run(runCtx) }()
	for s.SyncedThrough() < s.Mark() || s.Usage().Disk >= before {
		tick <- time.Time{}
	}
	cancel()
	must(t, <-done)
}

// A quarter of the bytes is dead, as after a conversion to stripes. Only a store at rest frees them.
func TestIdleStoreIsCompactedFurtherThanBusyOne(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		s := openStore(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New(), SegmentBytes: 1 << 20})
		runCtx, cancel := context.WithCancel(ctx)
		done := make(chan error)
		go func() { done <- s.Run(runCtx) }()

		for i := range uint64(100) {
			extent := storetest.Extent(i+1, 64)
			must(t, s.Put(ctx, extent))
			if i%4 == 0 {
				must(t, s.Delete(ctx, blockstore.Span{Extent: extent.ID, Count: 64}))
			}
			time.Sleep(compactCheckInterval / 2)
		}
		if u := s.Usage(); u.Disk < u.Live*13/10 {
			t.Errorf("a busy store was compacted: %+v", u)
		}

		time.Sleep(3 * compactCheckInterval)
		if u := s.Usage(); u.Live != 75*64*blockstore.Size || u.Disk > u.Live*113/100 {
			t.Errorf("at rest: %+v", u)
		}

		for i := uint64(1); i < 100; i += 4 { // an overwrite leaves the live bytes as they are
			must(t, s.Put(ctx, storetest.Extent(1000+i, 64)))
			must(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(i+1, 64).ID, Count: 64}))
		}
		time.Sleep(3 * compactCheckInterval)
		if u := s.Usage(); u.Live != 75*64*blockstore.Size || u.Disk > u.Live*113/100 {
			t.Errorf("at rest after an overwrite: %+v", u)
		}

		cancel()
		must(t, <-done)
	})
}

// Headers take more than a tenth of extents with a single block. Compaction cannot free that, and would never end.
func TestSingleBlocksAreNotCompactedInAFullStore(t *testing.T) {
	free := int64(1 << 30)
	s := openStore(t, "", Options{
		Disk:         disktest.NewMemory(),
		KV:           mem.New(),
		SegmentBytes: 16 << 10,
		Reserve:      1,
		Free:         func() (int64, error) { return free, nil },
	})

	for i := range uint64(600) {
		must(t, s.Put(ctx, storetest.Extent(i+1, 1)))
	}

	free = 32 << 10
	if compacted, err := s.Compact(ctx); compacted || err != nil {
		t.Errorf("compacted %v, %v: %+v", compacted, err, s.Usage())
	}
}

// Concurrent syncs share disk syncs.
func TestConcurrentSyncsShareDiskSyncs(t *testing.T) {
	entered, release := make(chan struct{}, 100), make(chan struct{})
	var blockSyncs atomic.Bool
	gatedDisk := disktest.Faulty(disktest.NewMemory(), func(op disktest.Op, _ string) error {
		if op == disktest.Sync && blockSyncs.Load() {
			entered <- struct{}{}
			<-release
		}
		return nil
	})

	s := openStore(t, "", Options{Disk: gatedDisk, KV: mem.New()})
	must(t, s.Put(ctx, storetest.Extent(1, 1)))
	blockSyncs.Store(true)
	var wg sync.WaitGroup
	wg.Go(func() { must(t, s.Sync(ctx)) })
	<-entered // the first sync is in progress
	must(t, s.Put(ctx, storetest.Extent(2, 1)))

	for range 20 {
		wg.Go(func() { must(t, s.Sync(ctx)) })
	}
	close(release)
	wg.Wait()

	if n := 1 + len(entered); n != 2 {
		t.Fatalf("%d disk syncs for 21 callers, want 2", n)
	}
}
