package segment

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// patchOf returns a patch with the blocks of extent in set.
func patchOf(extent blockstore.Extent, set blockset.Set) blockstore.RepairPatch {
	patch := blockstore.RepairPatch{
		ID:     extent.ID,
		Blocks: uint32(len(extent.Sums)),
		Set:    set,
		Note:   extent.Note,
		Key:    extent.Key,
	}
	for _, r := range set {
		patch.Data = append(patch.Data, bytesOf(extent, r)...)
		patch.Sums = append(patch.Sums, extent.Sums[r.First:r.End]...)
	}
	return patch
}

// bytesOf returns the bytes of some blocks of extent: whole runs if it is sealed.
func bytesOf(extent blockstore.Extent, r blockset.Run) []byte {
	return extent.Data[blockstore.BytesOf(r.First, extent.Key != 0):blockstore.BytesOf(r.End, extent.Key != 0)]
}

// Examine detects every flipped bit of a live record, in its header, runs, sums or blocks, and returns exactly the
// blocks that it damages. A patch with those blocks repairs the extent: at once, after a restart, and after a loss of
// the index.
func TestEveryFlippedBitIsMended(t *testing.T) {
	flips := testenv.ByTier(100, 300, 20_000)
	rng := storetest.Rand(t)
	d := disktest.NewMemory()
	index := mem.New()
	s := openStore(t, "", Options{Disk: d, KV: index, SegmentBytes: 1 << 20})

	extents := map[blockstore.ID]blockstore.Extent{}
	var ids []blockstore.ID
	for i := range 40 {
		extent := storetest.RandomExtent(rng, uint64(i+1), 1+rng.IntN(64))
		must(t, s.Put(ctx, extent))
		extents[extent.ID] = extent
		ids = append(ids, extent.ID)
	}

	dead := map[blockstore.ID]blockset.Set{}
	for _, id := range ids[:20] { // some extents have dead blocks
		if n := uint32(len(extents[id].Sums)); n > 4 {
			first := rng.Uint32N(n - 3)
			must(t, s.Delete(ctx, blockstore.Span{Extent: id, First: first, Count: 3}))
			dead[id] = blockset.Of(first, 3)
		}
	}

	for n := range flips {
		id := ids[rng.IntN(len(ids))]
		extent := extents[id]
		entry, err := s.lookup(id)
		must(t, err)
		wantBad := flipRandomBit(t, rng, d, entry)

		result, err := s.Examine(ctx, id)
		must(t, err)
		live := blockset.Of(0, uint32(len(extent.Sums))).Minus(dead[id])
		if !slices.Equal(result.Live, live) || !slices.Equal(result.Bad, wantBad) {
			t.Fatalf("flip %d of %v: live %v, bad %v; want %v, %v", n, id, result.Live, result.Bad, live, wantBad)
		}

		must(t, s.Mend(ctx, patchOf(extent, result.Bad)))
		requireIntact := func(what string) {
			t.Helper()
			if result, err := s.Examine(ctx, id); err != nil || len(result.Bad) > 0 ||
				!slices.Equal(result.Live, live) || !result.Noted || result.Note != extent.Note {
				t.Fatalf("flip %d, %s: %+v, %v", n, what, result, err)
			}
			for _, r := range storedBlocks(live, uint32(len(extent.Sums)), extent.Key != 0) {
				want := bytesOf(extent, r)
				buf := make([]byte, len(want))
				if err := s.Get(ctx, blockstore.Span{Extent: id, First: r.First, Count: r.End - r.First},
					buf); err != nil || !bytes.Equal(buf, want) {
					t.Fatalf("flip %d, %s: %v", n, what, err)
				}
			}
		}
		requireIntact("mended")

		if n%25 == 0 {
			must(t, s.Close())
			if n%50 == 0 {
				index = mem.New() // the index is lost
			}
			s = openStore(t, "", Options{Disk: d, KV: index, SegmentBytes: 1 << 20})
			requireIntact("after a restart")
		}

		for compacted := true; compacted && n%40 == 0; { // compaction frees space and loses no blocks
			compacted, err = s.Compact(ctx)
			must(t, err)
		}
	}

	for _, id := range ids {
		if result, err := s.Examine(ctx, id); err != nil || len(result.Bad) > 0 || len(result.Live) == 0 {
			t.Fatalf("%v in the end: %+v, %v", id, result, err)
		}
	}
}

// flipRandomBit inverts one bit in the live part of the entry's record and returns the blocks that it damages.
func flipRandomBit(t *testing.T, rng *rand.Rand, d *disktest.Memory, entry *indexEntry) (bad blockset.Set) {
	t.Helper()
	header := entry.header()
	live := entry.liveBlocks()
	offset := rng.Int64N(headerSize + int64(header.metaLen()))
	bad = storedBlocks(live, entry.blocks, entry.sealed)
	if rng.IntN(3) > 0 {
		i := rng.Uint32N(live.Len())
		for _, r := range live {
			if n := r.End - r.First; i >= n {
				i -= n
				continue
			}
			bad = storedBlocks(blockset.Of(r.First+i, 1), entry.blocks, entry.sealed)
			rank := entry.heldBlocks().Rank(r.First + i)
			offset = header.dataOffset() + header.lenOf(rank-rank%8) + int64(rank%8)*blockstore.Size +
				rng.Int64N(blockstore.Size)
			break
		}
	}
	d.FlipBit(segmentName(entry.segment), entry.offset+offset, uint(rng.IntN(8)))
	return bad
}

// A block that the disk wrote to a wrong place, and an old block in place of a new one, count as rotten like a
// flipped bit.
func TestMisdirectedBlocksAreDetected(t *testing.T) {
	d := disktest.NewMemory()
	s := openStore(t, "", Options{Disk: d, KV: mem.New()})
	a, b := storetest.Extent(1, 4), storetest.Extent(2, 4)
	must(t, s.Put(ctx, a, b))

	f, err := d.Open(segmentName(1), false)
	must(t, err)
	misdirect := func(to, from, n int64) {
		p := make([]byte, n)
		_, err := f.ReadAt(p, from)
		must(t, err)
		must(t, f.WriteAll(to, p))
	}

	h := recordHeader{heldBlocks: 4}
	misdirect(h.size()+h.dataOffset(), h.dataOffset(), 512) // writes a's first block over b's
	result, err := s.Examine(ctx, b.ID)
	must(t, err)
	if !slices.Equal(result.Bad, blockset.Of(0, 1)) {
		t.Fatalf("a misdirected block: %+v", result)
	}

	misdirect(h.size(), 0, h.size()) // writes a's whole record over b's
	result, err = s.Examine(ctx, b.ID)
	must(t, err)
	if !slices.Equal(result.Bad, blockset.Of(0, 4)) || result.Noted {
		t.Fatalf("a misdirected record: %+v", result)
	}

	must(t, s.Mend(ctx, patchOf(b, result.Bad)))
	if err := s.Get(ctx, blockstore.Span{Extent: b.ID, Count: 4}, make([]byte, 4*512)); err != nil {
		t.Fatal(err)
	}
}

// Examine checks the bytes on disk, not those in the page cache.
func TestExamineBypassesPageCache(t *testing.T) {
	d := &misreadingDisk{Disk: disktest.NewMemory()}
	s := openStore(t, "", Options{Disk: d, KV: mem.New()})
	extent := storetest.Extent(1, 4)
	must(t, s.Put(ctx, extent))
	must(t, s.nextSegment())
	for _, at := range []int64{1, headerSize + 1, 4 * blockstore.Size} { // in the header, the sums and the blocks
		d.badOffset = at
		if result, err := s.Examine(ctx, extent.ID); err != nil || len(result.Bad) > 0 {
			t.Errorf("%d: %+v, %v", at, result, err)
		}
	}
}

// Examine does not drop unsynced bytes from the page cache, because they exist nowhere else.
func TestExamineKeepsUnsyncedPages(t *testing.T) {
	var cachedBytes int64
	s := openStore(t, "", Options{Disk: readAheadDisk{disktest.NewMemory(), &cachedBytes}, KV: mem.New()})
	extent := storetest.Extent(1, 4)
	must(t, s.Put(ctx, extent))
	if result, err := s.Examine(ctx, extent.ID); err != nil || len(result.Bad) > 0 || cachedBytes != 0 {
		t.Errorf("%+v, %v, %d bytes given up", result, err, -cachedBytes)
	}
}

// Mend restores the patch's blocks of a lost extent, but not deleted ones.
func TestMendRestoresLostButNotDeletedBlocks(t *testing.T) {
	s := openStore(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New()})
	extent := storetest.Extent(1, 8)
	must(t, s.Mend(ctx, patchOf(extent, blockset.Of(2, 4))))
	result, err := s.Examine(ctx, extent.ID)
	must(t, err)
	if !slices.Equal(result.Live, blockset.Of(2, 4)) || result.Blocks != 8 || result.Note != extent.Note {
		t.Fatalf("%+v", result)
	}

	must(t, s.Delete(ctx, blockstore.Span{Extent: extent.ID, First: 3, Count: 1}))
	must(t, s.Mend(ctx, patchOf(extent, blockset.Of(0, 8))))
	result, err = s.Examine(ctx, extent.ID)
	must(t, err)
	if !slices.Equal(result.Live, blockset.Of(0, 8).Minus(blockset.Of(3, 1))) {
		t.Fatalf("%+v", result)
	}

	corruptPatch := patchOf(extent, blockset.Of(0, 1))
	corruptPatch.Data[0] ^= 1
	if err := s.Mend(ctx, corruptPatch); fault.KindOf(err) != fault.Corrupt {
		t.Fatalf("a patch that is rotten itself: %v", err)
	}
}

// Compaction reports an unreadable extent and leaves its segment. Once the extent is mended, compaction removes the
// segment.
func TestMendFreesStuckSegment(t *testing.T) {
	d := disktest.NewMemory()
	var reported []blockstore.ID
	s := openStore(t, "", Options{
		Disk:         d,
		KV:           mem.New(),
		SegmentBytes: 8 << 10,
		OnBad:        func(id blockstore.ID) { reported = append(reported, id) },
	})
	extent, filler := storetest.Extent(1, 4), storetest.Extent(2, 20)
	must(t, s.Put(ctx, extent, filler))
	d.FlipBit(segmentName(1), 80, 0) // the header of extent
	must(t, s.Put(ctx, storetest.Extent(3, 1)))
	must(t, s.Delete(ctx, blockstore.Span{Extent: filler.ID, Count: 20}))

	if _, err := s.Compact(ctx); fault.KindOf(err) != fault.Corrupt ||
		!slices.Equal(reported, []blockstore.ID{extent.ID}) {
		t.Fatalf("%v, told %v", err, reported)
	}

	must(t, s.Mend(ctx, patchOf(extent, blockset.Of(0, 4))))
	if compacted, err := s.Compact(ctx); !compacted || err != nil || fileExists(t, d, segmentName(1)) {
		t.Fatal(compacted, err)
	}
	if err := s.Get(ctx, blockstore.Span{Extent: extent.ID, Count: 4}, make([]byte, 4*512)); err != nil {
		t.Fatal(err)
	}
}
