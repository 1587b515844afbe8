package segment

import (
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
)

// The store takes as much as Room has promised: when it is empty, after deletes, and with a larger capacity.
func TestPromisedRoomCanBeFilled(t *testing.T) {
	const blocks, extentBytes = 100, 100 * blockstore.Size
	s := openStore(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New(), Capacity: 4 << 20})
	var n uint64
	fillRoom := func(when string, minRoom int64) {
		t.Helper()
		room, err := s.Room()
		must(t, err)
		if room < minRoom {
			t.Fatalf("%s: there is room for %d bytes", when, room)
		}
		for room >= extentBytes {
			err := s.Put(ctx, storetest.Extent(n, blocks))
			if fault.KindOf(err) == fault.NoSpace {
				if compacted, _ := s.Compact(ctx); compacted {
					continue
				}
			}
			if err != nil {
				t.Fatalf("%s: %d promised bytes do not fit: %v", when, room, err)
			}
			room -= extentBytes
			n++
		}
	}

	fillRoom("empty", 3<<20)
	for i := uint64(0); i < n; i += 3 {
		must(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(i, blocks).ID, Count: blocks}))
	}
	fillRoom("after deletes", 1<<20)
	s.SetCapacity(8 << 20)
	fillRoom("with a larger capacity", 3<<20)
}

// A full store never fills its last segment, so the room of deletes there must not wait for that.
func TestDeletesInTheLastSegmentGiveRoom(t *testing.T) {
	const blocks, extentBytes = 20, 20 * blockstore.Size
	s := openStore(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New(), Capacity: 4 << 20})
	var n uint64
	for s.Put(ctx, storetest.Extent(n, blocks)) == nil {
		n++
	}
	deleted := s.active.size / extentBytes / 3
	if deleted < 2 {
		t.Fatalf("the last segment has only %d bytes", s.active.size)
	}

	for i := n - uint64(deleted); i < n; i++ {
		must(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(i, blocks).ID, Count: blocks}))
	}
	_, err := s.Compact(ctx)
	must(t, err)
	room, err := s.Room()
	must(t, err)
	if room < (deleted-1)*extentBytes {
		t.Errorf("deleting %d bytes has left room for %d", deleted*extentBytes, room)
	}
	must(t, s.Put(ctx, storetest.Extent(n, blocks)))
}

// Tombstones are copied while their records exist, so compacting a last segment for them would never end.
func TestTombstonesDoNotEndTheLastSegment(t *testing.T) {
	s := openStore(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New(), Capacity: 4 << 20})
	var n uint64
	for s.Put(ctx, storetest.Extent(n, 1)) == nil {
		n++
	}

	must(t, s.endActive())
	for i := uint64(0); i < n; i += 50 {
		must(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(i, 1).ID, Count: 1}))
	}

	if compacted, err := s.Compact(ctx); compacted || err != nil {
		t.Errorf("compacted: %v, %v", compacted, err)
	}
}

func TestSavesUseAllowanceButNotCompactionReserve(t *testing.T) {
	const blocks, capacity = 20, 4 << 20
	s := openStore(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New(), Capacity: capacity, Lends: true})
	var n uint64
	fillStore := func(flag, wantFree int64) {
		t.Helper()
		for ; ; n++ {
			extent := storetest.Extent(n, blocks)
			extent.Note.Off = flag
			if s.Put(ctx, extent) != nil {
				break
			}
		}
		if free := capacity - s.Usage().Disk; free < wantFree || free > wantFree+2*blocks*blockstore.Size {
			t.Errorf("puts with the flag %d leave %d bytes, want %d", flag, free, wantFree)
		}
	}

	fillStore(0, 3*capacity/16)
	fillStore(blockstore.FlagUseAllowance, 2*capacity/16)
	if note, _, err := s.OwnerOf(ctx, storetest.Extent(n-1, blocks).ID); err != nil || note.Off != 0 {
		t.Errorf("the stored note is %+v (%v)", note, err)
	}
}

func TestPredictGainMatchesRoomAfterDeletes(t *testing.T) {
	const blocks = 8
	for name, c := range map[string]struct {
		step, count uint64
		wantGain    bool
	}{"scattered": {40, 10, false}, "together": {1, 10, true}, "dense": {3, 100, true}} {
		s := openStore(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New(), Capacity: 4 << 20})
		for n := uint64(0); s.Put(ctx, storetest.Extent(n, blocks)) == nil; n++ {
		}

		var spans []blockstore.Span
		for i := range c.count {
			id := storetest.Extent(i*c.step, blocks).ID
			spans = append(spans, blockstore.Span{Extent: id, Count: 3},
				blockstore.Span{Extent: id, First: 3, Count: 5})
		}

		before, err := s.Room()
		must(t, err)
		gain, useful, err := s.PredictGain(ctx, spans)
		must(t, err)

		must(t, s.Delete(ctx, spans...))
		after, err := s.Room()
		must(t, err)
		tombstones := int64(len(spans)) * 128
		diff := gain - (after - before)
		if (gain > 0) != c.wantGain || useful[0] != c.wantGain || max(diff, -diff) > tombstones {
			t.Errorf("%s: the prediction was %d, and the room has gone from %d to %d", name, gain, before, after)
		}
	}
}

// observedRemovals is a disk that calls observe before and after it removes a file.
type observedRemovals struct {
	disk.Disk
	observe func()
}

func (d *observedRemovals) Remove(name string) error {
	d.observe()
	defer d.observe()
	return d.Disk.Remove(name)
}

// bytesOn returns the size of all segments on a disk.
func bytesOn(t *testing.T, d disk.Disk) (bytes int64) {
	names, err := d.Names()
	must(t, err)
	for _, name := range names {
		if _, isSegment := parseSegmentName(name); !isSegment {
			continue
		}
		f, err := d.Open(name, false)
		must(t, err)
		size, err := f.Size()
		must(t, err)
		must(t, f.Close())
		bytes += size
	}
	return bytes
}

// Too little room would let waiting writes fail, and too much would admit writes that do not fit.
func TestRoomStaysWhileSegmentIsRemoved(t *testing.T) {
	const blocks = 100
	d := &observedRemovals{Disk: disktest.NewMemory(), observe: func() {}}
	total := int64(8 << 20)
	s := openStore(t, "", Options{
		Disk:         d,
		KV:           mem.New(),
		SegmentBytes: 1 << 20,
		Reserve:      2 << 20,
		Free:         func() (int64, error) { return total - bytesOn(t, d), nil },
	})
	for n := uint64(0); s.Put(ctx, storetest.Extent(n, blocks)) == nil; n++ {
	}
	for n := range uint64(12) {
		must(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(n, blocks).ID, Count: blocks}))
	}

	room := func() int64 {
		bytes, err := s.Room()
		must(t, err)
		return bytes
	}
	var during []int64
	d.observe = func() {
		during = append(during, room())

		total -= 2 << 20 // another program fills the disk
		if left := room(); left != 0 {
			t.Errorf("a full disk has room for %d bytes", left)
		}
		total += 2 << 20
	}
	_, err := s.Compact(ctx)
	must(t, err)

	after := room()
	if after < 10*blocks*blockstore.Size {
		t.Errorf("the room is %d after the removal, want that of ten extents or more", after)
	}
	if slices.Min(during) != after || slices.Max(during) != after {
		t.Errorf("the room is %d during the removal, and %d after it", during, after)
	}
}
