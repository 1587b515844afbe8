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

const perSegment = 31 // extents of fillSegments

func listOptions(d disk.Disk) Options {
	return Options{Disk: d, KV: mem.New(), SegmentBytes: 250 << 10}
}

// fillSegments puts n extents with numbers from first on, and closes the store.
func fillSegments(t testing.TB, d disk.Disk, first, n int) {
	s := open(t, "", listOptions(d))
	for i := range n {
		ok(t, s.Put(ctx, storetest.Extent(uint64(first+i), 16)))
	}
	ok(t, s.Close())
}

// entriesOf returns the index of a store, and closes it.
func entriesOf(t *testing.T, s *Store) map[blockstore.ID]string {
	all := map[blockstore.ID]string{}
	ok(t, s.forEachEntry(blockstore.ID{}, func(id blockstore.ID, e *indexEntry) bool {
		all[id] = string(e.appendTo(nil))
		return true
	}))
	ok(t, s.Close())
	return all
}

// withoutLists is d for a version that knows no lists.
func withoutLists(d disk.Disk) disk.Disk {
	return disktest.Faulty(d, func(_ disktest.Op, name string) error {
		if strings.HasSuffix(name, listSuffix) {
			return errBadList
		}
		return nil
	})
}

func onRead(d disk.Disk, fn func(name string)) disk.Disk {
	return disktest.Faulty(d, func(op disktest.Op, name string) error {
		if op == disktest.Read {
			fn(name)
		}
		return nil
	})
}

func slow(d disk.Disk, read time.Duration) disk.Disk {
	return onRead(d, func(string) { time.Sleep(read) })
}

func likeFullScan(t *testing.T, d disk.Disk, s *Store) {
	t.Helper()
	got := entriesOf(t, s)
	if want := entriesOf(t, open(t, "", listOptions(withoutLists(d)))); !maps.Equal(got, want) {
		t.Fatalf("the index differs from that of a full scan: %d and %d entries", len(got), len(want))
	}
}

func contentOf(t testing.TB, d disk.Disk, name string) []byte {
	f, err := d.Open(name, false)
	ok(t, err)
	size, err := f.Size()
	ok(t, err)
	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	ok(t, err)
	return b
}

func setContent(t *testing.T, d disk.Disk, name string, b []byte) {
	f, err := d.Open(name, true)
	ok(t, err)
	ok(t, errors.Join(f.Truncate(0), f.WriteAll(0, b)))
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
		s := open(t, "", listOptions(d))
		running, stop := context.WithCancel(ctx)
		go s.Run(running)
		for i := range uint64(100) {
			ok(t, s.Put(ctx, storetest.Sealed(100+i, 16)))
		}
		ok(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(1, 16).ID, First: 2, Count: 3}))
		ok(t, s.endActive())
		synctest.Wait()
		stop()
		synctest.Wait()

		want := entriesOf(t, s)
		reads := map[string]int{}
		counted := onRead(d, func(name string) { reads[name]++ })
		once := func(who string) {
			for name, n := range reads {
				if n > 1 {
					t.Errorf("%s reads %s %d times", who, name, n)
				}
			}
			clear(reads)
		}

		if !maps.Equal(entriesOf(t, open(t, "", listOptions(counted))), want) {
			t.Error("the rebuilt index differs")
		}
		once("the rebuild")

		r := NewSalvageStore(mem.New())
		found := 0
		r.OnExtent = func(blockstore.ID, blockstore.ExtentOwner) { found++ }
		ok(t, r.Add(ctx, counted, func(_ string, err error) { ok(t, err) }))
		once("salvage")
		if found != len(want) {
			t.Errorf("salvage finds %d of %d extents", found, len(want))
		}
		b := storetest.Extent(7, 16)
		ok(t, r.Get(ctx, all(b), b.Data))
	})
}

func TestUnfitListIsIgnored(t *testing.T) {
	list := listName(2)
	seg := segmentName(2)
	for name, spoil := range map[string]func(*testing.T, *disktest.Memory){
		"rotten":      func(_ *testing.T, d *disktest.Memory) { d.Flip(list, 20, 1) },
		"empty":       func(t *testing.T, d *disktest.Memory) { setContent(t, d, list, nil) },
		"misplaced":   func(t *testing.T, d *disktest.Memory) { setContent(t, d, list, contentOf(t, d, listName(1))) },
		"cut segment": func(t *testing.T, d *disktest.Memory) { setContent(t, d, seg, contentOf(t, d, seg)[:99999]) },
		"other segment of that name": func(t *testing.T, d *disktest.Memory) {
			ok(t, errors.Join(d.Remove(seg), d.Remove(segmentName(3))))
			fillSegments(t, withoutLists(d), 1000, 40)
		},
		"continued segment": func(t *testing.T, d *disktest.Memory) {
			ok(t, d.Remove(segmentName(3)))
			s := open(t, "", Options{Disk: withoutLists(d), KV: mem.New()})
			ok(t, errors.Join(s.Delete(ctx, all(storetest.Extent(1, 16))), s.endActive(), s.Close()))
		},
		"no segment": func(t *testing.T, d *disktest.Memory) { ok(t, d.Remove(seg)) },
	} {
		t.Run(name, func(t *testing.T) {
			d := disktest.NewMemory()
			fillSegments(t, d, 1, 2*perSegment+5)
			spoil(t, d)
			likeFullScan(t, d, open(t, "", listOptions(d)))
			if exists(t, d, list) != exists(t, d, seg) {
				t.Error("only one of list and segment exists")
			}
		})
	}
}

// A listed extent whose header has become unreadable stays known as damaged, as it was in the lost index.
func TestListOutlivesUnreadableHeader(t *testing.T) {
	d := &scratched{Disk: disktest.NewMemory(), name: segmentName(1), to: pageSize}
	fillSegments(t, d, 1, perSegment+1)
	c, err := open(t, "", listOptions(d)).Examine(ctx, storetest.Extent(1, 16).ID)
	if err != nil || c.Bad.Len() != 16 {
		t.Errorf("%+v, %v", c, err)
	}
}

// Random histories, partly without lists, lose their index. The power then fails again and again during the rebuild.
func TestPowerCutsDuringRebuild(t *testing.T) {
	rng := storetest.Rand(t)
	clocktest.RunFor(t, time.Duration(*rounds)*clocktest.Limit, func(t *testing.T) {
		for range *rounds {
			d := newFaults(rng.Uint64())
			o := newOracle()
			for turn := range 3 {
				s := open(t, "", Options{Disk: []disk.Disk{d, withoutLists(d)}[turn%2], KV: mem.New(),
					SegmentBytes: 24 << 10})
				for n := range 60 {
					ok(t, o.step(rng, s, turn*100+n))
				}
				ok(t, s.Close())
			}
			o.synced()
			likeFullScan(t, d, open(t, "", listOptions(d)))
			s := rebuildWithCuts(t, rng, d)
			o.inspect(t, s, "rebuilt")
			likeFullScan(t, d, s)
		}
	})
}

func rebuildWithCuts(t *testing.T, rng *rand.Rand, d *faults) *Store {
	index := mem.New()
	for try := 1; ; try++ {
		d.offAt = d.calls + 1 + rng.IntN(40*try)
		s, err := Open("", Options{Disk: slow(d, saveInterval/4), KV: allVersions{index},
			OnReplay: func(ReplayProgress) bool { return rng.IntN(20) > 0 }})
		d.offAt = 0
		if err == nil && !d.off {
			return s
		}
		if !d.off && !errors.Is(err, ErrStopped) {
			t.Fatal(err)
		}
		d.cut()
		index = index.CloneAt(index.Newest() - rng.Uint64N(min(index.Newest(), 4)+1))
	}
}

// flushed is an index that knows which of its versions a power cut would leave.
type flushed struct {
	allVersions
	version uint64
}

func (f *flushed) Flush(context.Context) error { f.version = f.Newest(); return nil }
func (f *flushed) Size() int64                 { return 0 }

func TestRebuildReportsAndResumesAfterPowerCut(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := newFaults(1)
		index := &flushed{allVersions: allVersions{mem.New()}}
		fillSegments(t, withoutLists(d), 1, 10*perSegment+1)
		var last ReplayProgress
		opts := Options{Disk: slow(d, time.Second), KV: index,
			OnReplay: func(p ReplayProgress) bool { last, d.off = p, p.Done > p.Total/2; return true }}
		if _, err := Open("", opts); err == nil || last.String() != "50 %, about 3 min left" {
			t.Fatalf("%v at %v", err, last)
		}

		d.cut()
		opts.KV, opts.Disk = index.CloneAt(index.version), onRead(d, func(name string) {
			if n, is := parseSegmentName(name); is && n <= 5 {
				t.Fatalf("%s is read again", name)
			}
		})
		opts.OnReplay = func(p ReplayProgress) bool { last = p; return true }
		likeFullScan(t, d, open(t, "", opts))
		if last.String() != "49 %" {
			t.Errorf("resumed at %v", last)
		}
		opts.OnReplay = func(ReplayProgress) bool { return false }
		open(t, "", opts)
	})
}

func TestResumedRebuildKeepsItsFindings(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := &scratched{Disk: withoutLists(disktest.NewMemory())}
		fillSegments(t, d, 1, 8*perSegment)
		stopHalfway := func(opts Options) Options {
			_, err := Open("", Options{Disk: slow(d, time.Second), KV: opts.KV,
				OnReplay: func(p ReplayProgress) bool { return p.Done < p.Total/2 }})
			if !errors.Is(err, ErrStopped) {
				t.Fatal(err)
			}
			return opts
		}

		away := contentOf(t, d, segmentName(2))
		ok(t, d.Remove(segmentName(2)))
		opts := stopHalfway(listOptions(d))
		setContent(t, d, segmentName(2), away)
		likeFullScan(t, d, open(t, "", opts))

		ok(t, d.Remove(segmentName(8)))
		d.name = segmentName(1)
		d.to = pageSize
		s := open(t, "", stopHalfway(opts))
		if s.UnreadPages() == 0 || s.segments[1].unscannedBytes == 0 || s.segments[8] != nil ||
			s.Mark() < lostRecordsMax {
			t.Errorf("%d unread pages; the stream continues in segment %d at %d", s.UnreadPages(), s.active.number,
				s.Mark())
		}
	})
}

func FuzzList(f *testing.F) {
	d := disktest.NewMemory()
	fillSegments(f, d, 1, perSegment+1)
	list := contentOf(f, d, listName(1))
	f.Add(list[len(listMagic) : len(list)-4])
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, list := range [][]byte{b, encodeList([16]byte{}, b)} {
			_ = decodeList(StoreIdentity{}, 1, list, func(r *scannedRecord) error {
				e := indexEntry{segment: 1, offset: r.offset, blocks: r.blocks, keptBlocks: r.set, sealed: r.key != 0}
				_, err := decodeEntry(e.appendTo(nil))
				ok(t, err)
				return nil
			})
		}
	})
}
