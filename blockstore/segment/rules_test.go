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

func wholeSpan(b blockstore.Extent) blockstore.Span {
	return blockstore.Span{Extent: b.ID, Count: uint32(len(b.Sums))}
}

func getExtent(s *Store, b blockstore.Extent) error {
	return s.Get(ctx, wholeSpan(b), make([]byte, len(b.Data)))
}

// A failed delete has no effect, even if all its tombstones were written and a later, shorter write leaves some of
// them behind the end of the stream. Replay ignores them, because their sequence numbers go back.
func TestRestOfFailedWriteIsIgnored(t *testing.T) {
	m := disktest.NewMemory()
	fail := false
	d := disktest.Faulty(m, func(op disktest.Op, _ string) error {
		if fail && op == disktest.Write {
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

		fail = true
		if err := s.Delete(ctx, spans...); fault.KindOf(err) != fault.NoSpace {
			t.Fatal(err)
		}

		fail = false
		must(t, s.Put(ctx, storetest.Extent(random.Uint64(), 1))) // overwrites some of the first tombstones
		must(t, s.Sync(ctx))
		must(t, getExtent(s, kept))

		m.Cut(nil)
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
			m := disktest.NewMemory()
			index := mem.New()
			opts := Options{Disk: m, KV: index, SegmentBytes: 16 << 10}
			s := openStore(t, "", opts)

			// The victim has few live blocks.
			moved, stays, filler := storetest.Extent(1, 3), storetest.Extent(2, 10), storetest.Extent(3, 20)
			must(t, s.Put(ctx, moved, stays, filler))
			must(t, s.nextSegment())
			must(t, s.Delete(ctx, wholeSpan(filler)))

			stop := errors.New("stop")
			if _, err := s.compact(ctx, func(context.Context, int64) error { return stop }); !errors.Is(err, stop) {
				t.Fatal(err)
			}
			if restart {
				must(t, s.Sync(ctx))
				m.Cut(nil)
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
				if did, err := s.Compact(ctx); !did || err != nil {
					t.Fatal(did, err)
				}
			}

			must(t, s.Sync(ctx))
			m.Cut(nil)
			opts.KV = mem.New()
			s = openStore(t, "", opts)
			if err := getExtent(s, moved); fault.KindOf(err) != fault.NotExist {
				t.Fatalf("a deleted extent is back: %v", err)
			}
			must(t, getExtent(s, stays))
		})
	}
}

// A segment is synced before the next one starts, so a sync of the last one covers all.
func TestSyncCoversPreviousSegment(t *testing.T) {
	m := disktest.NewMemory()
	index := mem.New()
	opts := Options{Disk: m, KV: index, SegmentBytes: 8 << 10}
	s := openStore(t, "", opts)
	first, second := storetest.Extent(1, 30), storetest.Extent(2, 1)
	must(t, s.Put(ctx, first))
	must(t, s.Put(ctx, second))
	must(t, s.Sync(ctx))

	m.Cut(rand.New(rand.NewPCG(1, 1)))
	s = openStore(t, "", opts)
	must(t, getExtent(s, first))
	must(t, getExtent(s, second))
}

// A process was killed before it had synced the name of its new segment. The next process syncs the name before it
// confirms a sync of that segment.
func TestNameOfNewSegmentIsSynced(t *testing.T) {
	for seed := range testenv.Seeds(t, 10) {
		m := disktest.NewMemory()
		index := mem.New()
		armed := false
		d := disktest.Faulty(m, func(op disktest.Op, _ string) error {
			if op == disktest.SyncDir && armed {
				return syscall.EIO
			}
			return nil
		})

		opts := Options{Disk: d, KV: index, SegmentBytes: 8 << 10}
		s := openStore(t, "", opts)
		armed = true
		b := storetest.Extent(1, 1)
		if err := s.Put(ctx, b); fault.KindOf(err) != fault.ReadOnly {
			t.Fatal(err)
		}

		armed = false
		m.Cut(nil)
		s = openStore(t, "", opts)
		must(t, s.Put(ctx, b))
		must(t, s.Sync(ctx))

		m.Cut(rand.New(rand.NewPCG(seed, 1)))
		s = openStore(t, "", opts)
		must(t, getExtent(s, b))
	}
}

// With any unreadable page the store opens and has all extents outside that page. Extents written then are still
// there when the page is readable again and the index was lost.
func TestOpeningSkipsUnreadablePage(t *testing.T) {
	for segment := uint64(1); segment <= 2; segment++ {
		for at := int64(0); at < 48<<10; at += pageSize {
			m := disktest.NewMemory()
			d := &badPageDisk{Disk: withoutLists(m)}
			opts := Options{Disk: d, KV: mem.New(), SegmentBytes: 40 << 10}
			s := openStore(t, "", opts)
			places := map[blockstore.ID]*indexEntry{}
			var kept []blockstore.Extent
			for i := range 20 {
				b, gone := storetest.Extent(uint64(i+1), 1+i%12), storetest.Extent(uint64(i+100), 1)
				must(t, s.Put(ctx, b, gone))
				must(t, s.Delete(ctx, wholeSpan(gone)))
				kept = append(kept, b)
				var err error
				places[b.ID], err = s.lookup(b.ID)
				must(t, err)
			}
			if s.active.number != 2 {
				t.Fatalf("%d segments", s.active.number)
			}
			must(t, s.Sync(ctx))
			m.Cut(nil)

			d.name = segmentName(segment)
			d.from = at
			d.to = at + pageSize
			var reported []blockstore.ID
			opts.KV = mem.New()
			opts.OnBad = func(id blockstore.ID) { reported = append(reported, id) }
			s = openStore(t, "", opts)
			ended, cancel := context.WithCancel(ctx)
			cancel()
			must(t, s.Run(ended))

			for _, b := range kept {
				e := places[b.ID]
				h := e.header()
				unread := func(from, to int64) bool { return e.segment == segment && from < d.to && to > d.from }
				if unread(e.offset, e.offset+h.dataOffset()) {
					if s.UnreadPages() == 0 {
						t.Errorf("page %d of segment %d: nothing is said", at/pageSize, segment)
					}
					continue
				}
				bad := false
				for i := range uint32(len(b.Sums)) {
					from := e.offset + h.dataOffset() + int64(i)*blockstore.Size
					lost := unread(from, from+blockstore.Size)
					bad = bad || lost
					err := s.Get(ctx, blockstore.Span{Extent: b.ID, First: i, Count: 1}, make([]byte, blockstore.Size))
					if (err != nil) != lost {
						t.Errorf("page %d of segment %d: block %d of %+v: %v", at/pageSize, segment, i, e, err)
					}
				}
				if live, err := s.Live(ctx, b.ID); err != nil || live.Len() != uint32(len(b.Sums)) {
					t.Errorf("page %d of segment %d: %v of %+v, %v", at/pageSize, segment, live, e, err)
				}
				if segment == 2 && bad != slices.Contains(reported, b.ID) {
					t.Errorf("page %d: told of %v: %v", at/pageSize, b.ID, !bad)
				}
			}

			later := storetest.Extent(1000, 3)
			must(t, s.Put(ctx, later))
			must(t, s.Sync(ctx))
			m.Cut(nil)

			d.name = ""
			opts.KV = mem.New()
			s = openStore(t, "", opts)
			for _, b := range append(kept, later) {
				if err := getExtent(s, b); err != nil {
					t.Errorf("page %d of segment %d, readable again: %v", at/pageSize, segment, err)
				}
			}
			if n := s.Usage().Live / blockstore.Size; n != countBlocks(append(kept, later)) {
				t.Errorf("page %d of segment %d, readable again: %d blocks", at/pageSize, segment, n)
			}
		}
	}
}

func countBlocks(list []blockstore.Extent) (n int64) {
	for _, b := range list {
		n += int64(len(b.Sums))
	}
	return n
}

// A store does not open on a disk that is unreadable as a whole, because it would lack its extents.
func TestOpeningNeedsReadableDisk(t *testing.T) {
	m := disktest.NewMemory()
	d := &badPageDisk{Disk: m}
	opts := Options{Disk: d, KV: mem.New()}
	s := openStore(t, "", opts)
	b := storetest.Extent(1, 4096)
	must(t, s.Put(ctx, b))
	must(t, s.Sync(ctx))
	m.Cut(nil)

	d.name = segmentName(1)
	d.to = 4 << 20
	if _, err := Open("", opts); !errors.Is(err, syscall.EIO) {
		t.Fatalf("it opens: %v", err)
	}

	d.name = ""
	must(t, getExtent(openStore(t, "", opts), b))
}

// DurableBlocks returns only blocks that are on disk, also after a failed sync.
func TestDurableBlocksReturnsOnlySyncedBlocks(t *testing.T) {
	m := disktest.NewMemory()
	bad := false
	d := disktest.Faulty(m, func(op disktest.Op, _ string) error {
		if bad && op == disktest.Sync {
			return syscall.EIO
		}
		return nil
	})

	opts := Options{Disk: d, KV: mem.New(), SegmentBytes: 8 << 10}
	s := openStore(t, "", opts)
	safe := func(b blockstore.Extent) bool {
		live, err := s.DurableBlocks(ctx, b.ID)
		must(t, err)
		return live.Len() == uint32(len(b.Sums))
	}

	rolled, synced, later := storetest.Extent(1, 20), storetest.Extent(2, 2), storetest.Extent(3, 2)
	must(t, s.Put(ctx, rolled))
	if safe(rolled) {
		t.Error("nothing was synced")
	}

	must(t, s.Put(ctx, synced)) // goes to the next segment
	if !safe(rolled) || safe(synced) {
		t.Error("a full segment was synced, and the next was not")
	}

	must(t, s.Sync(ctx))
	must(t, s.Put(ctx, later))
	check := func(when string) {
		t.Helper()
		if !safe(rolled) || !safe(synced) || safe(later) {
			t.Errorf("%s: %v, %v, %v", when, safe(rolled), safe(synced), safe(later))
		}
	}
	check("before a sync")

	bad = true
	if err := s.Sync(ctx); !errors.Is(err, fault.ReadOnly) {
		t.Fatal(err)
	}
	check("after it failed")

	bad = false
	m.Cut(nil)
	s = openStore(t, "", opts)
	if !safe(rolled) || !safe(synced) {
		t.Error("what was found at a start is on disk")
	}
}

// An extent was deleted, put again and deleted again while its first record is still on disk. The first tombstone is
// kept as long as that record, but must not delete the second record.
func TestTombstoneAffectsOnlyEarlierRecords(t *testing.T) {
	m := disktest.NewMemory()
	opts := Options{Disk: m, KV: mem.New(), SegmentBytes: 64 << 10}
	s := openStore(t, "", opts)
	b, stays := storetest.Extent(1, 3), storetest.Extent(2, 40)
	filler := func(n uint64) {
		t.Helper()
		x := storetest.Extent(n, 40)
		must(t, s.Put(ctx, x))
		must(t, s.nextSegment())
		must(t, s.Delete(ctx, wholeSpan(x)))
		if did, err := s.Compact(ctx); !did || err != nil || !fileExists(t, m, segmentName(1)) {
			t.Fatal(did, err)
		}
	}
	withoutIndex := func() {
		t.Helper()
		must(t, s.Sync(ctx))
		m.Cut(nil)
		opts.KV = mem.New()
		s = openStore(t, "", opts)
	}

	must(t, s.Put(ctx, b, stays))
	must(t, s.nextSegment())
	must(t, s.Delete(ctx, wholeSpan(b)))
	must(t, s.Put(ctx, b))
	filler(3)
	withoutIndex()
	must(t, getExtent(s, b))

	must(t, s.Delete(ctx, wholeSpan(b)))
	filler(4)
	withoutIndex()
	if err := getExtent(s, b); fault.KindOf(err) != fault.NotExist {
		t.Errorf("a deleted extent is back: %v", err)
	}
	must(t, getExtent(s, stays))
}

// A read error at one opening may pass. The records that it hid are back at a later opening with the same index.
func TestRecordsComeBackWhenAReadErrorPasses(t *testing.T) {
	m := disktest.NewMemory()
	d := &badPageDisk{Disk: m}
	opts := Options{Disk: d, KV: mem.New()}
	s := openStore(t, "", opts)
	b := storetest.Extent(1, 6)
	must(t, s.Put(ctx, b))
	must(t, s.Sync(ctx))

	opts.KV = mem.New()
	d.name = segmentName(1)
	d.to = pageSize
	for round := range 2 {
		m.Cut(nil)
		if s = openStore(t, "", opts); getExtent(s, b) == nil || (s.UnreadPages() > 0) != (round == 0) {
			t.Fatalf("opening %d: %d unread pages, %v", round, s.UnreadPages(), getExtent(s, b))
		}
		_, err := s.Compact(ctx)
		must(t, err)
	}

	m.Cut(nil)
	d.name = ""
	must(t, getExtent(openStore(t, "", opts), b))
}
