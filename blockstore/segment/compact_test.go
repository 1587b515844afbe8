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
			did, err := s.Compact(ctx)
			if err != nil {
				t.Error(err)
				return
			}
			if did {
				compactions++
			}
		}
	})

	var work sync.WaitGroup
	seed := testenv.Seed(t)
	for w := range 3 {
		work.Go(func() {
			rng := rand.New(rand.NewPCG(seed, uint64(w)))
			mine := map[blockstore.ID]blockstore.Extent{}
			p := make([]byte, blockstore.SealedBytes(20))
			for i := range 400 {
				b := storetest.RandomExtent(rng, uint64(w)<<40|uint64(i)<<20|rng.Uint64N(1<<20), 1+rng.IntN(20))
				if err := s.Put(ctx, b); err != nil {
					t.Error(err)
					return
				}
				mine[b.ID] = b

				for id, old := range mine {
					if err := s.Get(ctx, blockstore.Span{Extent: id, Count: uint32(len(old.Sums))},
						p[:len(old.Data)]); err != nil ||
						!bytes.Equal(p[:len(old.Data)], old.Data) {
						t.Errorf("%v: %v", id, err)
						return
					}
					if len(mine) > 12 {
						if err := s.Delete(ctx, blockstore.Span{Extent: id, Count: blockstore.MaxBlocks}); err != nil {
							t.Error(err)
							return
						}
						delete(mine, id)
					}
				}
			}
		})
	}

	work.Wait()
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
		b := storetest.Extent(i+1, 200)
		must(t, s.Put(ctx, b))
		if i%10 == 0 {
			kept = append(kept, b)
			continue
		}
		must(t, s.Delete(ctx, blockstore.Span{Extent: b.ID, Count: 200}))
	}

	half := kept[0]
	must(t, s.Delete(ctx, blockstore.Span{Extent: half.ID, First: 50, Count: 100}))
	for {
		did, err := s.Compact(ctx)
		must(t, err)
		if !did {
			break
		}
	}

	u := s.Usage()
	var files int64
	names, _ := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix))
	for _, n := range names {
		i, err := os.Stat(n)
		must(t, err)
		files += i.Size()
	}
	if u.Disk != files || u.Disk > 4*u.Live {
		t.Fatalf("usage %+v, files %d", u, files)
	}

	for _, b := range kept[1:] {
		must(t, s.Get(ctx, blockstore.Span{Extent: b.ID, Count: 200}, make([]byte, len(b.Data))))
	}
	must(t, s.Get(ctx, blockstore.Span{Extent: half.ID, First: 150, Count: 50}, make([]byte, 50*512)))
	err := s.Get(ctx, blockstore.Span{Extent: half.ID, First: 149, Count: 1}, make([]byte, 512))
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
	b := storetest.Extent(1, 8)
	filler := storetest.Extent(2, 20)
	must(t, s.Put(ctx, b, filler))
	h := recordHeader{heldBlocks: 8}
	d.Flip(segmentName(1), h.dataOffset()+3*512, 0)
	must(t, s.Put(ctx, storetest.Extent(3, 1))) // goes to the next segment
	must(t, s.Delete(ctx, blockstore.Span{Extent: filler.ID, Count: 20}))

	if did, err := s.Compact(ctx); !did || err != nil {
		t.Fatal(did, err)
	}
	if fileExists(t, d, segmentName(1)) {
		t.Fatal("the segment is still there")
	}
	if !slices.Equal(reported, []blockstore.ID{b.ID}) {
		t.Errorf("reported %v", reported)
	}

	for i := range uint32(8) {
		err := s.Get(ctx, blockstore.Span{Extent: b.ID, First: i, Count: 1}, make([]byte, 512))
		if rotten := fault.KindOf(err) == fault.Corrupt; rotten != (i == 3) || (!rotten && err != nil) {
			t.Errorf("block %d: %v", i, err)
		}
	}
}

// misreadingDisk is a disk whose page cache has a wrong byte at one place until it is dropped.
type misreadingDisk struct {
	disk.Disk
	at int64 // 0: none
}

type misreadingFile struct {
	disk.File
	d *misreadingDisk
}

func (d *misreadingDisk) Open(name string, create bool) (disk.File, error) {
	f, err := d.Disk.Open(name, create)
	return misreadingFile{f, d}, err
}

func (f misreadingFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if at := f.d.at; at > 0 && off <= at && at < off+int64(n) {
		p[at-off] ^= 1
	}
	return n, err
}

func (misreadingFile) ReadAhead(_, _ int64)      {}
func (misreadingFile) StartWriteback(_, _ int64) {}
func (f misreadingFile) DropPages(off, n int64) {
	if off <= f.d.at && f.d.at < off+n {
		f.d.at = 0
	}
}

// A single misread does not become rot when the record is moved.
func TestCompactionRetriesMisread(t *testing.T) {
	d := &misreadingDisk{Disk: disktest.NewMemory()}
	bad := 0
	s := openStore(t, "", Options{Disk: d, KV: mem.New(), SegmentBytes: 8 << 10, OnBad: func(blockstore.ID) { bad++ }})
	b, filler := storetest.Extent(1, 8), storetest.Extent(2, 20)
	must(t, s.Put(ctx, b, filler))
	must(t, s.Put(ctx, storetest.Extent(3, 1))) // goes to the next segment
	must(t, s.Delete(ctx, wholeSpan(filler)))
	h := recordHeader{heldBlocks: 8}
	d.at = h.dataOffset() + 3*blockstore.Size

	if did, err := s.Compact(ctx); !did || err != nil || fileExists(t, d, segmentName(1)) {
		t.Fatal(did, err)
	}
	if err := getExtent(s, b); err != nil || bad > 0 {
		t.Errorf("%v, %d bad", err, bad)
	}
}

// A segment with unreadable records stays where it is.
func TestCompactionLeavesUnreadableSegment(t *testing.T) {
	d := disktest.NewMemory()
	s := openStore(t, "", Options{Disk: d, KV: mem.New(), SegmentBytes: 8 << 10})
	b, filler := storetest.Extent(1, 4), storetest.Extent(2, 20)
	must(t, s.Put(ctx, b, filler))
	d.Flip(segmentName(1), 80, 0) // the header of b
	must(t, s.Put(ctx, storetest.Extent(3, 1)))
	must(t, s.Delete(ctx, blockstore.Span{Extent: filler.ID, Count: 20}))

	if _, err := s.Compact(ctx); fault.KindOf(err) != fault.Corrupt {
		t.Fatalf("%v, want corrupt", err)
	}
	if did, err := s.Compact(ctx); did || err != nil {
		t.Fatalf("again: %v, %v", did, err)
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
	d *badPageDisk
}

func (f *badPageFile) ReadAt(p []byte, off int64) (int, error) {
	if off < f.d.to && off+int64(len(p)) > f.d.from {
		return int(max(0, f.d.from-off)), syscall.EIO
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

	var files []blockstore.Extent
	for i := range uint64(60) { // two segments and a part of a third
		b := storetest.Extent(i+1, 10)
		must(t, s.Put(ctx, b))
		files = append(files, b)
	}

	const kept = 3 // extents before, on and after the page
	for i, b := range files[:50] {
		if i >= kept && (i < 30 || i >= 36) { // makes the first segment the emptiest
			must(t, s.Delete(ctx, wholeSpan(b)))
		}
	}

	e, err := s.lookup(files[1].ID)
	must(t, err)
	d.from = e.offset &^ (pageSize - 1)
	d.to = d.from + pageSize
	if e.offset+headerSize > d.to || e.segment != 1 {
		t.Fatalf("the header at %d lies elsewhere", e.offset)
	}

	if _, err := s.Compact(ctx); fault.KindOf(err) != fault.Corrupt || !slices.Contains(reported, files[1].ID) {
		t.Fatalf("%v, told %v", err, reported)
	}

	if did, err := s.Compact(ctx); !did || err != nil || fileExists(t, d, segmentName(2)) {
		t.Fatalf("the next segment: %v, %v", did, err)
	}
	must(t, s.Get(ctx, wholeSpan(files[2]), make([]byte, len(files[2].Data))))
	if e, err := s.lookup(files[2].ID); err != nil || e.segment == 1 {
		t.Errorf("what lies behind the page was not moved: %+v, %v", e, err)
	}

	for _, b := range files[:kept] {
		must(t, s.Delete(ctx, wholeSpan(b)))
	}
	if did, err := s.Compact(ctx); !did || err != nil || fileExists(t, d, segmentName(1)) {
		t.Errorf("nothing in it is alive: %v, %v", did, err)
	}
}

// Compaction tries a segment that is unreadable as a whole only once.
func TestUnreadableSegmentIsTriedOnce(t *testing.T) {
	d := &badPageDisk{Disk: disktest.NewMemory(), name: segmentName(1)}
	s := openStore(t, "", Options{Disk: d, KV: mem.New(), SegmentBytes: 4 << 20})
	for i := range uint64(3) {
		b := storetest.Extent(i+1, 2500)
		must(t, s.Put(ctx, b))
		must(t, s.Delete(ctx, wholeSpan(b)))
	}

	d.to = 4 << 20
	if _, err := s.Compact(ctx); fault.KindOf(err) != fault.Corrupt {
		t.Fatal(err)
	}
	if did, err := s.Compact(ctx); did || err != nil || !fileExists(t, d, segmentName(1)) {
		t.Fatalf("again: %v, %v", did, err)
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
		b := storetest.Extent(i+1, 8)
		must(t, s.Put(ctx, b))
		must(t, s.Delete(ctx, blockstore.Span{Extent: b.ID, Count: 8}))
	}

	before := s.Usage().Disk
	run, cancel := context.WithCancel(ctx)
	done := make(chan error)
	go func() { done <- s.Run(run) }()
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
		run, cancel := context.WithCancel(ctx)
		done := make(chan error)
		go func() { done <- s.Run(run) }()

		for i := range uint64(100) {
			b := storetest.Extent(i+1, 64)
			must(t, s.Put(ctx, b))
			if i%4 == 0 {
				must(t, s.Delete(ctx, blockstore.Span{Extent: b.ID, Count: 64}))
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
	if did, err := s.Compact(ctx); did || err != nil {
		t.Errorf("compacted %v, %v: %+v", did, err, s.Usage())
	}
}

// Concurrent syncs share disk syncs.
func TestConcurrentSyncsShareDiskSyncs(t *testing.T) {
	entered, release := make(chan struct{}, 100), make(chan struct{})
	var on atomic.Bool
	gate := disktest.Faulty(disktest.NewMemory(), func(op disktest.Op, _ string) error {
		if op == disktest.Sync && on.Load() {
			entered <- struct{}{}
			<-release
		}
		return nil
	})

	s := openStore(t, "", Options{Disk: gate, KV: mem.New()})
	must(t, s.Put(ctx, storetest.Extent(1, 1)))
	on.Store(true)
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
