package segment

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/clock/clocktest"
)

const extentsPerSegment = 31 // as fillSegments writes them

func rebuildOptions(d disk.Disk) Options {
	return Options{Disk: d, KV: mem.New(), SegmentBytes: 250 << 10}
}

// fillSegments puts n extents with numbers from first on, and closes the store.
func fillSegments(t testing.TB, d disk.Disk, first, n int) {
	s := openStore(t, "", rebuildOptions(d))
	for i := range n {
		must(t, s.Put(ctx, storetest.Extent(uint64(first+i), 16)))
	}
	must(t, s.Close())
}

// readIndexAndClose returns the index of a store, and closes it.
func readIndexAndClose(t *testing.T, s *Store) map[blockstore.ID]string {
	entries := map[blockstore.ID]string{}
	must(t, s.forEachEntry(blockstore.ID{}, func(id blockstore.ID, e *indexEntry) bool {
		entries[id] = string(e.appendTo(nil))
		return true
	}))
	must(t, s.Close())
	return entries
}

// withoutLists returns d as a release without record lists sees it: every call on a list fails.
func withoutLists(d disk.Disk) disk.Disk {
	return disktest.Faulty(d, func(_ disktest.Op, name string) error {
		if strings.HasSuffix(name, listSuffix) {
			return errBadList
		}
		return nil
	})
}

func withReadHook(d disk.Disk, fn func(name string)) disk.Disk {
	return disktest.Faulty(d, func(op disktest.Op, name string) error {
		if op == disktest.Read {
			fn(name)
		}
		return nil
	})
}

func withReadDelay(d disk.Disk, read time.Duration) disk.Disk {
	return withReadHook(d, func(string) { time.Sleep(read) })
}

func requireIndexLikeFullScan(t *testing.T, d disk.Disk, s *Store) {
	t.Helper()
	got := readIndexAndClose(t, s)
	if want := readIndexAndClose(t, openStore(t, "", rebuildOptions(withoutLists(d)))); !maps.Equal(got, want) {
		t.Fatalf("the index differs from that of a full scan: %d and %d entries", len(got), len(want))
	}
}

func contentOf(t testing.TB, d disk.Disk, name string) []byte {
	f, err := d.Open(name, false)
	must(t, err)
	size, err := f.Size()
	must(t, err)
	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	must(t, err)
	return b
}

func setContent(t *testing.T, d disk.Disk, name string, b []byte) {
	f, err := d.Open(name, true)
	must(t, err)
	must(t, errors.Join(f.Truncate(0), f.WriteAll(0, b)))
}

func TestRebuildAndSalvageReadEachSegmentOnce(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := disktest.Faulty(disktest.NewMemory(), func(op disktest.Op, name string) error {
			if op == disktest.Sync && strings.HasSuffix(name, listSuffix) {
				t.Errorf("%s is synced", name)
			}
			return nil
		})

		fillSegments(t, d, 1, 50) // the second segment spans a restart
		s := openStore(t, "", rebuildOptions(d))
		runCtx, stop := context.WithCancel(ctx)
		go s.Run(runCtx)
		for i := range uint64(100) {
			must(t, s.Put(ctx, storetest.Sealed(100+i, 16)))
		}
		must(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(1, 16).ID, First: 2, Count: 3}))
		must(t, s.endActive())
		synctest.Wait()
		stop()
		synctest.Wait()

		want := readIndexAndClose(t, s)
		reads := map[string]int{}
		countingDisk := withReadHook(d, func(name string) { reads[name]++ })
		checkReadOnce := func(reader string) {
			for name, n := range reads {
				if n > 1 {
					t.Errorf("%s reads %s %d times", reader, name, n)
				}
			}
			clear(reads)
		}

		if !maps.Equal(readIndexAndClose(t, openStore(t, "", rebuildOptions(countingDisk))), want) {
			t.Error("the rebuilt index differs")
		}
		checkReadOnce("the rebuild")

		salvage := NewSalvageStore(mem.New())
		found := 0
		salvage.OnExtent = func(blockstore.ID, blockstore.ExtentOwner) { found++ }
		must(t, salvage.Add(ctx, countingDisk, func(_ string, err error) { must(t, err) }))
		checkReadOnce("salvage")
		if found != len(want) {
			t.Errorf("salvage finds %d of %d extents", found, len(want))
		}
		extent := storetest.Extent(7, 16)
		must(t, salvage.Get(ctx, wholeSpan(extent), extent.Data))
	})
}

func TestDamagedOrStaleRecordListIsIgnored(t *testing.T) {
	listFile := listName(2)
	segmentFile := segmentName(2)
	for name, damage := range map[string]func(*testing.T, *disktest.Memory){
		"rotten": func(_ *testing.T, d *disktest.Memory) { d.FlipBit(listFile, 20, 1) },
		"empty":  func(t *testing.T, d *disktest.Memory) { setContent(t, d, listFile, nil) },
		"misplaced": func(t *testing.T, d *disktest.Memory) {
			setContent(t, d, listFile, contentOf(t, d, listName(1)))
		},
		"cut segment": func(t *testing.T, d *disktest.Memory) {
			setContent(t, d, segmentFile, contentOf(t, d, segmentFile)[:99999])
		},
		"other segment of that name": func(t *testing.T, d *disktest.Memory) {
			must(t, errors.Join(d.Remove(segmentFile), d.Remove(segmentName(3))))
			fillSegments(t, withoutLists(d), 1000, 40)
		},
		"continued segment": func(t *testing.T, d *disktest.Memory) {
			must(t, d.Remove(segmentName(3)))
			s := openStore(t, "", Options{Disk: withoutLists(d), KV: mem.New()})
			must(t, errors.Join(s.Delete(ctx, wholeSpan(storetest.Extent(1, 16))), s.endActive(), s.Close()))
		},
		"no segment": func(t *testing.T, d *disktest.Memory) { must(t, d.Remove(segmentFile)) },
	} {
		t.Run(name, func(t *testing.T) {
			d := disktest.NewMemory()
			fillSegments(t, d, 1, 2*extentsPerSegment+5)
			damage(t, d)
			requireIndexLikeFullScan(t, d, openStore(t, "", rebuildOptions(d)))
			if fileExists(t, d, listFile) != fileExists(t, d, segmentFile) {
				t.Error("only one of list and segment exists")
			}
		})
	}
}

// A listed extent whose header has become unreadable stays known as damaged, as it was in the lost index.
func TestListedExtentWithUnreadableHeaderStaysKnown(t *testing.T) {
	d := &badPageDisk{Disk: disktest.NewMemory(), name: segmentName(1), to: pageSize}
	fillSegments(t, d, 1, extentsPerSegment+1)
	result, err := openStore(t, "", rebuildOptions(d)).Examine(ctx, storetest.Extent(1, 16).ID)
	if err != nil || result.Bad.Len() != 16 {
		t.Errorf("%+v, %v", result, err)
	}
}

// Random histories, partly without lists, lose their index. The power then fails again and again during the rebuild.
func TestIndexRebuildSurvivesRepeatedPowerCuts(t *testing.T) {
	rng := storetest.Rand(t)
	clocktest.RunFor(t, time.Duration(*historyRounds)*clocktest.Limit, func(t *testing.T) {
		for range *historyRounds {
			d := newFaultyDisk(rng.Uint64())
			model := newCrashModel()
			for turn := range 3 {
				s := openStore(t, "", Options{
					Disk:         []disk.Disk{d, withoutLists(d)}[turn%2],
					KV:           mem.New(),
					SegmentBytes: 24 << 10,
				})
				for n := range 60 {
					must(t, model.randomStep(rng, s, turn*100+n))
				}
				must(t, s.Close())
			}
			model.recordSync()

			requireIndexLikeFullScan(t, d, openStore(t, "", rebuildOptions(d)))
			s := rebuildWithCuts(t, rng, d)
			model.checkAfterCrash(t, s, "rebuilt")
			requireIndexLikeFullScan(t, d, s)
		}
	})
}

func rebuildWithCuts(t *testing.T, rng *rand.Rand, d *faultyDisk) *Store {
	index := mem.New()
	for attempt := 1; ; attempt++ {
		d.powerOffAt = d.calls + 1 + rng.IntN(40*attempt)
		s, err := Open("", Options{
			Disk:     withReadDelay(d, saveInterval/4),
			KV:       allVersionsIndex{index},
			OnReplay: func(ReplayProgress) bool { return rng.IntN(20) > 0 },
		})
		d.powerOffAt = 0
		if err == nil && !d.poweredOff {
			return s
		}
		if !d.poweredOff && !errors.Is(err, ErrStopped) {
			t.Fatal(err)
		}
		d.cutPower()
		index = index.CloneAt(index.Newest() - rng.Uint64N(min(index.Newest(), 4)+1))
	}
}

// flushTrackingIndex is an index that knows which of its versions a power cut would leave.
type flushTrackingIndex struct {
	allVersionsIndex
	version uint64
}

func (f *flushTrackingIndex) Flush(context.Context) error { f.version = f.Newest(); return nil }
func (f *flushTrackingIndex) Size() int64                 { return 0 }

func TestRebuildReportsAndResumesAfterPowerCut(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := newFaultyDisk(1)
		index := &flushTrackingIndex{allVersionsIndex: allVersionsIndex{mem.New()}}
		fillSegments(t, withoutLists(d), 1, 10*extentsPerSegment+1)

		var last ReplayProgress
		opts := Options{
			Disk:     withReadDelay(d, time.Second),
			KV:       index,
			OnReplay: func(p ReplayProgress) bool { last, d.poweredOff = p, p.Done > p.Total/2; return true },
		}
		if _, err := Open("", opts); err == nil || last.String() != "50 %, about 3 min left" {
			t.Fatalf("%v at %v", err, last)
		}

		d.cutPower()
		opts.KV, opts.Disk = index.CloneAt(index.version), withReadHook(d, func(name string) {
			if n, ok := parseSegmentName(name); ok && n <= 5 {
				t.Fatalf("%s is read again", name)
			}
		})
		opts.OnReplay = func(p ReplayProgress) bool { last = p; return true }
		requireIndexLikeFullScan(t, d, openStore(t, "", opts))
		if last.String() != "49 %" {
			t.Errorf("resumed at %v", last)
		}
		opts.OnReplay = func(ReplayProgress) bool { return false }
		openStore(t, "", opts)
	})
}

func TestResumedRebuildTracksMissingAndUnreadSegments(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := &badPageDisk{Disk: withoutLists(disktest.NewMemory())}
		fillSegments(t, d, 1, 8*extentsPerSegment)
		stopHalfway := func(opts Options) Options {
			_, err := Open("", Options{
				Disk:     withReadDelay(d, time.Second),
				KV:       opts.KV,
				OnReplay: func(p ReplayProgress) bool { return p.Done < p.Total/2 },
			})
			if !errors.Is(err, ErrStopped) {
				t.Fatal(err)
			}
			return opts
		}

		removedContent := contentOf(t, d, segmentName(2))
		must(t, d.Remove(segmentName(2)))
		opts := stopHalfway(rebuildOptions(d))
		setContent(t, d, segmentName(2), removedContent)
		requireIndexLikeFullScan(t, d, openStore(t, "", opts))

		must(t, d.Remove(segmentName(8)))
		d.name = segmentName(1)
		d.to = pageSize
		s := openStore(t, "", stopHalfway(opts))
		if s.UnreadPages() == 0 || s.segments[1].unscannedBytes == 0 || s.segments[8] != nil ||
			s.Mark() < lostRecordsMax {
			t.Errorf("%d unread pages; the stream continues in segment %d at %d", s.UnreadPages(), s.active.number,
				s.Mark())
		}
	})
}

func FuzzList(f *testing.F) {
	d := disktest.NewMemory()
	fillSegments(f, d, 1, extentsPerSegment+1)
	list := contentOf(f, d, listName(1))
	f.Add(list[len(listMagic) : len(list)-4])
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, list := range [][]byte{b, encodeList([16]byte{}, b)} {
			_ = decodeList(StoreIdentity{}, 1, list, func(r *scannedRecord) error {
				e := indexEntry{segment: 1, offset: r.offset, blocks: r.blocks, keptBlocks: r.set, sealed: r.key != 0}
				_, err := decodeEntry(e.appendTo(nil))
				must(t, err)
				return nil
			})
		}
	})
}
