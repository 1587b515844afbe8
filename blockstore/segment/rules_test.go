package segment

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// Each test here covers one rule of recovery that random histories break too rarely.

func wholeSpan(extent blockstore.Extent) blockstore.Span {
	return blockstore.Span{Extent: extent.ID, Count: uint32(len(extent.Sums))}
}

func getExtent(s *Store, extent blockstore.Extent) error {
	return s.Get(ctx, wholeSpan(extent), make([]byte, len(extent.Data)))
}

// A failed delete has no effect, even if all its tombstones were written and a later, shorter write leaves some of
// them behind the end of the stream. Replay ignores them, because their sequence numbers go back.
func TestRestOfFailedWriteIsIgnored(t *testing.T) {
	memDisk := disktest.NewMemory()
	failWrites := false
	d := disktest.Faulty(memDisk, func(op disktest.Op, _ string) error {
		if failWrites && op == disktest.Write {
			return syscall.ENOSPC
		}
		return nil
	})
	index := mem.New()
	random := testenv.Rand(t)
	for range 4 { // a failed write has one of four sizes, one of which is the whole
		s := openStore(t, "", Options{Disk: d, KV: index})
		var spans []blockstore.Span
		var kept blockstore.Extent
		for i := range 20 {
			kept = storetest.Extent(random.Uint64(), 1+i%2)
			must(t, s.Put(ctx, kept))
			spans = append(spans, wholeSpan(kept))
		}

		failWrites = true
		if err := s.Delete(ctx, spans...); fault.KindOf(err) != fault.NoSpace {
			t.Fatal(err)
		}

		failWrites = false
		must(t, s.Put(ctx, storetest.Extent(random.Uint64(), 1))) // overwrites some of the first tombstones
		must(t, s.Sync(ctx))
		must(t, getExtent(s, kept))

		memDisk.Crash(nil)
		s = openStore(t, "", Options{Disk: d, KV: index})
		if err := getExtent(s, kept); err != nil {
			t.Fatalf("an extent whose delete had failed, after a restart: %v", err)
		}
		must(t, s.Close())
	}
}

// An interrupted compaction is finished before another one starts, also after a restart. An extent that it had moved
// and that was then deleted is still in the old segment. Its tombstone must not go before that segment does.
func TestInterruptedCompactionIsFinishedFirst(t *testing.T) {
	for name, restart := range map[string]bool{"running": false, "after a restart": true} {
		t.Run(name, func(t *testing.T) {
			memDisk := disktest.NewMemory()
			index := mem.New()
			opts := Options{Disk: memDisk, KV: index, SegmentBytes: 16 << 10}
			s := openStore(t, "", opts)

			// The victim has few live blocks.
			moved, unmoved, filler := storetest.Extent(1, 3), storetest.Extent(2, 10), storetest.Extent(3, 20)
			must(t, s.Put(ctx, moved, unmoved, filler))
			must(t, s.nextSegment())
			must(t, s.Delete(ctx, wholeSpan(filler)))

			stopErr := errors.New("stop")
			if _, err := s.compact(ctx,
				func(context.Context, int64) error { return stopErr }); !errors.Is(err, stopErr) {
				t.Fatal(err)
			}
			if restart {
				must(t, s.Sync(ctx))
				memDisk.Crash(nil)
				index = index.CloneAt(0) // the index is lost; the stream contains the interruption
				opts.KV = index
				s = openStore(t, "", opts)
			}

			must(t, s.Delete(ctx, wholeSpan(moved)))
			// Two segments have no live blocks: the one with the moved extent and the one with its tombstone.
			for range 2 {
				must(t, s.nextSegment())
			}
			for range 2 {
				if compacted, err := s.Compact(ctx); !compacted || err != nil {
					t.Fatal(compacted, err)
				}
			}

			must(t, s.Sync(ctx))
			memDisk.Crash(nil)
			opts.KV = mem.New()
			s = openStore(t, "", opts)
			if err := getExtent(s, moved); fault.KindOf(err) != fault.NotExist {
				t.Fatalf("a deleted extent is back: %v", err)
			}
			must(t, getExtent(s, unmoved))
		})
	}
}

// A segment is synced before the next one starts, so a sync of the last one covers all.
func TestSyncCoversPreviousSegment(t *testing.T) {
	memDisk := disktest.NewMemory()
	index := mem.New()
	opts := Options{Disk: memDisk, KV: index, SegmentBytes: 8 << 10}
	s := openStore(t, "", opts)
	first, second := storetest.Extent(1, 30), storetest.Extent(2, 1)
	must(t, s.Put(ctx, first))
	must(t, s.Put(ctx, second))
	must(t, s.Sync(ctx))

	memDisk.Crash(rand.New(rand.NewPCG(1, 1)))
	s = openStore(t, "", opts)
	must(t, getExtent(s, first))
	must(t, getExtent(s, second))
}

// A process was killed before it had synced the name of its new segment. The next process syncs the name before it
// confirms a sync of that segment.
func TestNameOfNewSegmentIsSynced(t *testing.T) {
	for seed := range testenv.Seeds(t, 10) {
		memDisk := disktest.NewMemory()
		index := mem.New()
		armed := false
		d := disktest.Faulty(memDisk, func(op disktest.Op, _ string) error {
			if op == disktest.SyncDir && armed {
				return syscall.EIO
			}
			return nil
		})

		opts := Options{Disk: d, KV: index, SegmentBytes: 8 << 10}
		s := openStore(t, "", opts)
		armed = true
		extent := storetest.Extent(1, 1)
		if err := s.Put(ctx, extent); fault.KindOf(err) != fault.ReadOnly {
			t.Fatal(err)
		}

		armed = false
		memDisk.Crash(nil)
		s = openStore(t, "", opts)
		must(t, s.Put(ctx, extent))
		must(t, s.Sync(ctx))

		memDisk.Crash(rand.New(rand.NewPCG(seed, 1)))
		s = openStore(t, "", opts)
		must(t, getExtent(s, extent))
	}
}

// With any unreadable page the store opens and has all extents outside that page. Extents written then are still
// there when the page is readable again and the index was lost.
func TestOpeningSkipsUnreadablePage(t *testing.T) {
	for segment := uint64(1); segment <= 2; segment++ {
		for offset := int64(0); offset < 48<<10; offset += pageSize {
			memDisk := disktest.NewMemory()
			d := &badPageDisk{Disk: withoutLists(memDisk)}
			opts := Options{Disk: d, KV: mem.New(), SegmentBytes: 40 << 10}
			s := openStore(t, "", opts)
			entries := map[blockstore.ID]*indexEntry{}
			var kept []blockstore.Extent
			for i := range 20 {
				extent, deleted := storetest.Extent(uint64(i+1), 1+i%12), storetest.Extent(uint64(i+100), 1)
				must(t, s.Put(ctx, extent, deleted))
				must(t, s.Delete(ctx, wholeSpan(deleted)))
				kept = append(kept, extent)
				var err error
				entries[extent.ID], err = s.lookup(extent.ID)
				must(t, err)
			}
			if s.active.number != 2 {
				t.Fatalf("%d segments", s.active.number)
			}
			must(t, s.Sync(ctx))
			memDisk.Crash(nil)

			d.name = segmentName(segment)
			d.from = offset
			d.to = offset + pageSize
			var reported []blockstore.ID
			opts.KV = mem.New()
			opts.OnBad = func(id blockstore.ID) { reported = append(reported, id) }
			s = openStore(t, "", opts)
			canceledCtx, cancel := context.WithCancel(ctx)
			cancel()
			must(t, s.Run(canceledCtx))

			for _, extent := range kept {
				entry := entries[extent.ID]
				header := entry.header()
				onBadPage := func(from, to int64) bool { return entry.segment == segment && from < d.to && to > d.from }
				if onBadPage(entry.offset, entry.offset+header.dataOffset()) {
					if s.UnreadPages() == 0 {
						t.Errorf("page %d of segment %d: nothing is said", offset/pageSize, segment)
					}
					continue
				}
				anyLost := false
				for i := range uint32(len(extent.Sums)) {
					from := entry.offset + header.dataOffset() + int64(i)*blockstore.Size
					lost := onBadPage(from, from+blockstore.Size)
					anyLost = anyLost || lost
					err := s.Get(ctx, blockstore.Span{Extent: extent.ID, First: i, Count: 1},
						make([]byte, blockstore.Size))
					if (err != nil) != lost {
						t.Errorf("page %d of segment %d: block %d of %+v: %v", offset/pageSize, segment, i, entry, err)
					}
				}
				if live, err := s.Live(ctx, extent.ID); err != nil || live.Len() != uint32(len(extent.Sums)) {
					t.Errorf("page %d of segment %d: %v of %+v, %v", offset/pageSize, segment, live, entry, err)
				}
				if segment == 2 && anyLost != slices.Contains(reported, extent.ID) {
					t.Errorf("page %d: told of %v: %v", offset/pageSize, extent.ID, !anyLost)
				}
			}

			laterExtent := storetest.Extent(1000, 3)
			must(t, s.Put(ctx, laterExtent))
			must(t, s.Sync(ctx))
			memDisk.Crash(nil)

			d.name = ""
			opts.KV = mem.New()
			s = openStore(t, "", opts)
			for _, extent := range append(kept, laterExtent) {
				if err := getExtent(s, extent); err != nil {
					t.Errorf("page %d of segment %d, readable again: %v", offset/pageSize, segment, err)
				}
			}
			if n := s.Usage().Live / blockstore.Size; n != countBlocks(append(kept, laterExtent)) {
				t.Errorf("page %d of segment %d, readable again: %d blocks", offset/pageSize, segment, n)
			}
		}
	}
}

func countBlocks(list []blockstore.Extent) (n int64) {
	for _, extent := range list {
		n += int64(len(extent.Sums))
	}
	return n
}

// A store does not open on a disk that is unreadable as a whole, because it would lack its extents.
func TestOpeningNeedsReadableDisk(t *testing.T) {
	memDisk := disktest.NewMemory()
	d := &badPageDisk{Disk: memDisk}
	opts := Options{Disk: d, KV: mem.New()}
	s := openStore(t, "", opts)
	extent := storetest.Extent(1, 4096)
	must(t, s.Put(ctx, extent))
	must(t, s.Sync(ctx))
	memDisk.Crash(nil)

	d.name = segmentName(1)
	d.to = 4 << 20
	if _, err := Open("", opts); !errors.Is(err, syscall.EIO) {
		t.Fatalf("it opens: %v", err)
	}

	d.name = ""
	must(t, getExtent(openStore(t, "", opts), extent))
}

// DurableBlocks returns only blocks that are on disk, also after a failed sync.
func TestDurableBlocksReturnsOnlySyncedBlocks(t *testing.T) {
	memDisk := disktest.NewMemory()
	failSyncs := false
	d := disktest.Faulty(memDisk, func(op disktest.Op, _ string) error {
		if failSyncs && op == disktest.Sync {
			return syscall.EIO
		}
		return nil
	})

	opts := Options{Disk: d, KV: mem.New(), SegmentBytes: 8 << 10}
	s := openStore(t, "", opts)
	isDurable := func(extent blockstore.Extent) bool {
		live, err := s.DurableBlocks(ctx, extent.ID)
		must(t, err)
		return live.Len() == uint32(len(extent.Sums))
	}

	inFullSegment, synced, unsynced := storetest.Extent(1, 20), storetest.Extent(2, 2), storetest.Extent(3, 2)
	must(t, s.Put(ctx, inFullSegment))
	if isDurable(inFullSegment) {
		t.Error("nothing was synced")
	}

	must(t, s.Put(ctx, synced)) // goes to the next segment
	if !isDurable(inFullSegment) || isDurable(synced) {
		t.Error("a full segment was synced, and the next was not")
	}

	must(t, s.Sync(ctx))
	must(t, s.Put(ctx, unsynced))
	checkDurability := func(when string) {
		t.Helper()
		if !isDurable(inFullSegment) || !isDurable(synced) || isDurable(unsynced) {
			t.Errorf("%s: %v, %v, %v", when, isDurable(inFullSegment), isDurable(synced), isDurable(unsynced))
		}
	}
	checkDurability("before a sync")

	failSyncs = true
	if err := s.Sync(ctx); !errors.Is(err, fault.ReadOnly) {
		t.Fatal(err)
	}
	checkDurability("after it failed")

	failSyncs = false
	memDisk.Crash(nil)
	s = openStore(t, "", opts)
	if !isDurable(inFullSegment) || !isDurable(synced) {
		t.Error("what was found at a start is on disk")
	}
}

// An extent was deleted, put again and deleted again while its first record is still on disk. The first tombstone is
// kept as long as that record, but must not delete the second record.
func TestTombstoneAffectsOnlyEarlierRecords(t *testing.T) {
	memDisk := disktest.NewMemory()
	opts := Options{Disk: memDisk, KV: mem.New(), SegmentBytes: 64 << 10}
	s := openStore(t, "", opts)
	extent, kept := storetest.Extent(1, 3), storetest.Extent(2, 40)
	compactFiller := func(n uint64) {
		t.Helper()
		filler := storetest.Extent(n, 40)
		must(t, s.Put(ctx, filler))
		must(t, s.nextSegment())
		must(t, s.Delete(ctx, wholeSpan(filler)))
		if compacted, err := s.Compact(ctx); !compacted || err != nil || !fileExists(t, memDisk, segmentName(1)) {
			t.Fatal(compacted, err)
		}
	}
	reopenWithoutIndex := func() {
		t.Helper()
		must(t, s.Sync(ctx))
		memDisk.Crash(nil)
		opts.KV = mem.New()
		s = openStore(t, "", opts)
	}

	must(t, s.Put(ctx, extent, kept))
	must(t, s.nextSegment())
	must(t, s.Delete(ctx, wholeSpan(extent)))
	must(t, s.Put(ctx, extent))
	compactFiller(3)
	reopenWithoutIndex()
	must(t, getExtent(s, extent))

	must(t, s.Delete(ctx, wholeSpan(extent)))
	compactFiller(4)
	reopenWithoutIndex()
	if err := getExtent(s, extent); fault.KindOf(err) != fault.NotExist {
		t.Errorf("a deleted extent is back: %v", err)
	}
	must(t, getExtent(s, kept))
}

// A read error at one opening may pass. The records that it hid are back at a later opening with the same index.
func TestRecordsComeBackWhenAReadErrorPasses(t *testing.T) {
	memDisk := disktest.NewMemory()
	d := &badPageDisk{Disk: memDisk}
	opts := Options{Disk: d, KV: mem.New()}
	s := openStore(t, "", opts)
	extent := storetest.Extent(1, 6)
	must(t, s.Put(ctx, extent))
	must(t, s.Sync(ctx))

	opts.KV = mem.New()
	d.name = segmentName(1)
	d.to = pageSize
	for round := range 2 {
		memDisk.Crash(nil)
		if s = openStore(t, "", opts); getExtent(s, extent) == nil || (s.UnreadPages() > 0) != (round == 0) {
			t.Fatalf("opening %d: %d unread pages, %v", round, s.UnreadPages(), getExtent(s, extent))
		}
		_, err := s.Compact(ctx)
		must(t, err)
	}

	memDisk.Crash(nil)
	d.name = ""
	must(t, getExtent(openStore(t, "", opts), extent))
}
