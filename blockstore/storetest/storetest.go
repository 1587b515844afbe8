// Package storetest contains the contract of blockstore.Store as tests. Every implementation and every wrapper runs
// all of them.
package storetest

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"dfs/blockstore"
	"dfs/net/fault"
)

// Extent returns a whole extent whose contents are derived from n.
func Extent(n uint64, blocks int) blockstore.Extent {
	rng := rand.New(rand.NewPCG(n, 7))
	extent := blockstore.Extent{Data: make([]byte, blocks*blockstore.Size)}
	binary.BigEndian.PutUint64(extent.ID[:], n)
	binary.BigEndian.PutUint64(extent.ID[8:], rng.Uint64())
	for i := 0; i < len(extent.Data); i += 8 {
		binary.LittleEndian.PutUint64(extent.Data[i:], rng.Uint64())
	}
	extent.Sums = blockstore.Sums(extent.Data)
	extent.Note = blockstore.ExtentOwner{Ino: n, Off: int64(n) * 512, Session: 3, Time: 4}
	return extent
}

// Sealed is Extent for a sealed extent.
func Sealed(n uint64, blocks int) blockstore.Extent {
	extent := Extent(n, blocks+blocks/blockstore.RunBlocks+1) // has enough bytes for the tags
	extent.Data = extent.Data[:blockstore.SealedBytes(uint32(blocks))]
	extent.Key = 9
	extent.Sums = blockstore.SumsOf(extent.Data, uint32(blocks), true)
	return extent
}

// RandomExtent is Extent or Sealed.
func RandomExtent(rng *rand.Rand, n uint64, blocks int) blockstore.Extent {
	if rng.IntN(2) == 0 {
		return Sealed(n, blocks)
	}
	return Extent(n, blocks)
}

// Run runs the contract. The function open returns a new empty store for each test, and cleans up with t.Cleanup.
// The tests of optional interfaces run for the stores that have them.
func Run(t *testing.T, open func(t *testing.T) blockstore.Store) {
	sample := open(t)
	unsupported := map[string]bool{
		"list":  !implements[blockstore.Lister](sample),
		"usage": !implements[blockstore.UsageReporter](sample),
		"raw":   !implements[blockstore.RawReader](sample),
		"note":  !implements[blockstore.ExtentOwnerLookup](sample),
	}

	for _, c := range []struct {
		name string
		test func(*testing.T, blockstore.Store)
	}{
		{"sizes", testAllSizesRoundTrip},
		{"spans", testEverySpanIsReadable},
		{"absent", testAbsentExtentFailsOnlyGet},
		{"invalid", testInvalidInputIsRefused},
		{"same bytes again", testPutIsIdempotent},
		{"sums mismatch", testWrongSumsAreRefused},
		{"data remains the caller's", testPutCopiesData},
		{"many at once", testBatchOfManyExtents},
		{"partial delete", testPartialDeleteKeepsRest},
		{"whole delete", testDeletedExtentCanBePutAgain},
		{"list", testListIsOrderedAndPaged},
		{"usage", testUsageCountsLiveBlocks},
		{"raw", testGetRawReturnsSums},
		{"batch", testBatchMatchesGets},
		{"note", testOwnerOutlastsPartialDelete},
		{"sealed", testSealedExtentIsReadByRuns},
		{"put hard", testPutSyncedActsLikePut},
		{"canceled", testCanceledCallsFail},
		{"concurrent", testConcurrentCallsKeepBytes},
		{"model", testRandomHistoryMatchesModel},
	} {
		if !unsupported[c.name] {
			t.Run(c.name, func(t *testing.T) { c.test(t, open(t)) })
		}
	}
}

func implements[I any](s blockstore.Store) bool {
	_, ok := s.(I)
	return ok
}

var ctx = context.Background()

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func requireKind(t *testing.T, err error, k fault.Kind) {
	t.Helper()
	if fault.KindOf(err) != k || err == nil {
		t.Fatalf("error %v, want %v", err, k)
	}
}

// requireBlocks checks blocks [first, first+count) of extent byte by byte.
func requireBlocks(t *testing.T, s blockstore.Store, extent blockstore.Extent, first, count int) {
	t.Helper()
	buf := make([]byte, count*blockstore.Size)
	must(t, s.Get(ctx, span(extent, first, count), buf))
	if !bytes.Equal(buf, extent.Data[first*blockstore.Size:(first+count)*blockstore.Size]) {
		t.Fatalf("blocks %d+%d of %v have other bytes", first, count, extent.ID)
	}
}

func requireMissing(t *testing.T, s blockstore.Store, extent blockstore.Extent, first, count int) {
	t.Helper()
	requireKind(t, s.Get(ctx, span(extent, first, count), make([]byte, count*blockstore.Size)), fault.NotExist)
}

func span(extent blockstore.Extent, first, count int) blockstore.Span {
	return blockstore.Span{Extent: extent.ID, First: uint32(first), Count: uint32(count)}
}

func testAllSizesRoundTrip(t *testing.T, s blockstore.Store) {
	for i, blocks := range []int{1, 2, 7, 8, 9, 127, 128, 129, 2048, blockstore.MaxBlocks - 1, blockstore.MaxBlocks} {
		extent := Extent(uint64(i+1), blocks)
		must(t, s.Put(ctx, extent))
		requireBlocks(t, s, extent, 0, blocks)
		must(t, s.Sync(ctx))
		requireBlocks(t, s, extent, 0, blocks)
		requireBlocks(t, s, extent, blocks-1, 1)
	}
}

func testEverySpanIsReadable(t *testing.T, s blockstore.Store) {
	extent := Extent(1, 40)
	must(t, s.Put(ctx, extent))

	for first := range 40 {
		for count := 1; first+count <= 40; count += 3 {
			requireBlocks(t, s, extent, first, count)
		}
	}

	requireMissing(t, s, extent, 0, 41)
	requireMissing(t, s, extent, 40, 1)
	requireMissing(t, s, extent, 39, 2)
}

func testAbsentExtentFailsOnlyGet(t *testing.T, s blockstore.Store) {
	requireMissing(t, s, Extent(1, 1), 0, 1)
	must(t, s.Delete(ctx, span(Extent(1, 1), 0, 1)))
	must(t, s.Delete(ctx))
	must(t, s.Put(ctx))
	must(t, s.Sync(ctx))
}

func testInvalidInputIsRefused(t *testing.T, s blockstore.Store) {
	extent := Extent(1, 2)
	for name, invalid := range map[string]blockstore.Extent{
		"no data":      {ID: extent.ID},
		"ragged":       {ID: extent.ID, Data: extent.Data[:700], Sums: extent.Sums},
		"few sums":     {ID: extent.ID, Data: extent.Data, Sums: extent.Sums[:1]},
		"too many":     Extent(1, blockstore.MaxBlocks+1),
		"without sums": {ID: extent.ID, Data: extent.Data},
	} {
		if err := s.Put(ctx, invalid); fault.KindOf(err) != fault.Invalid {
			t.Errorf("%s: %v, want invalid", name, err)
		}
	}

	requireMissing(t, s, extent, 0, 1)
	must(t, s.Put(ctx, extent))
	requireKind(t, s.Get(ctx, span(extent, 0, 1), make([]byte, 511)), fault.Invalid)
	requireKind(t, s.Get(ctx, span(extent, 0, 0), nil), fault.Invalid)
	outOfRange := blockstore.Span{Extent: extent.ID, First: 1<<32 - 1, Count: 2}
	requireKind(t, s.Get(ctx, outOfRange, make([]byte, 2*blockstore.Size)), fault.Invalid)
	must(t, s.Delete(ctx, outOfRange)) // these blocks do not exist
	requireBlocks(t, s, extent, 0, 2)
}

func testPutIsIdempotent(t *testing.T, s blockstore.Store) {
	extent := Extent(1, 20)
	must(t, s.Put(ctx, extent))
	must(t, s.Put(ctx, extent))
	must(t, s.Put(ctx, extent, extent))

	other := Extent(2, 20)
	other.ID = extent.ID
	requireKind(t, s.Put(ctx, other), fault.Exist)
	longer := Extent(1, 21)
	longer.ID = extent.ID
	requireKind(t, s.Put(ctx, longer), fault.Exist)

	must(t, s.Sync(ctx))
	requireKind(t, s.Put(ctx, other), fault.Exist)
	must(t, s.Put(ctx, extent))
	requireBlocks(t, s, extent, 0, 20)
}

func testWrongSumsAreRefused(t *testing.T, s blockstore.Store) {
	extent := Extent(1, 9)
	extent.Sums = slices.Clone(extent.Sums)
	extent.Sums[4]++
	requireKind(t, s.Put(ctx, extent), fault.Corrupt)
	requireMissing(t, s, extent, 0, 1)
}

func testPutCopiesData(t *testing.T, s blockstore.Store) {
	extent := Extent(1, 3)
	copied := blockstore.Extent{ID: extent.ID, Data: bytes.Clone(extent.Data), Sums: slices.Clone(extent.Sums)}
	must(t, s.Put(ctx, copied))
	clear(copied.Data)
	clear(copied.Sums)
	requireBlocks(t, s, extent, 0, 3)
}

func testBatchOfManyExtents(t *testing.T, s blockstore.Store) {
	var extents []blockstore.Extent
	for i := range 500 {
		extents = append(extents, Extent(uint64(i), 1+i%5))
	}
	must(t, s.Put(ctx, extents...))
	must(t, s.Sync(ctx))

	var spans []blockstore.Span
	for i, extent := range extents {
		requireBlocks(t, s, extent, 0, len(extent.Sums))
		if i%2 == 0 {
			spans = append(spans, span(extent, 0, len(extent.Sums)))
		}
	}

	must(t, s.Delete(ctx, spans...))
	for i, extent := range extents {
		if i%2 == 0 {
			requireMissing(t, s, extent, 0, 1)
		} else {
			requireBlocks(t, s, extent, 0, len(extent.Sums))
		}
	}
}

func testPartialDeleteKeepsRest(t *testing.T, s blockstore.Store) {
	extent := Extent(1, 10)
	must(t, s.Put(ctx, extent))

	must(t, s.Delete(ctx, span(extent, 3, 2)))
	requireMissing(t, s, extent, 3, 1)
	requireMissing(t, s, extent, 4, 1)
	requireMissing(t, s, extent, 0, 10)
	requireMissing(t, s, extent, 2, 2)
	requireBlocks(t, s, extent, 0, 3)
	requireBlocks(t, s, extent, 5, 5)

	must(t, s.Delete(ctx, span(extent, 2, 4), span(extent, 9, 100))) // overlapping, and beyond the end
	requireBlocks(t, s, extent, 0, 2)
	requireBlocks(t, s, extent, 6, 3)
	requireMissing(t, s, extent, 2, 1)
	requireMissing(t, s, extent, 9, 1)
	must(t, s.Put(ctx, extent)) // the same bytes again
	requireBlocks(t, s, extent, 6, 3)
}

func testDeletedExtentCanBePutAgain(t *testing.T, s blockstore.Store) {
	extent := Extent(1, 6)
	must(t, s.Put(ctx, extent))
	must(t, s.Delete(ctx, span(extent, 0, 4)))
	must(t, s.Sync(ctx))
	must(t, s.Delete(ctx, span(extent, 4, 2)))
	requireMissing(t, s, extent, 0, 1)
	requireMissing(t, s, extent, 5, 1)

	must(t, s.Put(ctx, extent)) // deleted, so it can be stored again
	requireBlocks(t, s, extent, 0, 6)
}

func testListIsOrderedAndPaged(t *testing.T, s blockstore.Store) {
	lister := s.(blockstore.Lister)
	type listedExtent struct {
		id     blockstore.ID
		blocks uint32
	}
	list := func(after blockstore.ID, limit int) (out []listedExtent) {
		must(t, lister.List(ctx, after, func(id blockstore.ID, blocks uint32) bool {
			out = append(out, listedExtent{id, blocks})
			return len(out) < limit
		}))
		return out
	}

	if got := list(blockstore.ID{}, 99); len(got) != 0 {
		t.Fatalf("an empty store lists %v", got)
	}

	a, b, c, d := Extent(1, 3), Extent(2, 1), Extent(3, 8), Extent(4, 2)
	must(t, s.Put(ctx, c, a))
	must(t, s.Sync(ctx))
	must(t, s.Put(ctx, d, b))
	must(t, s.Delete(ctx, span(b, 0, 1), span(c, 2, 3)))
	want := []listedExtent{{a.ID, 3}, {c.ID, 5}, {d.ID, 2}}
	if got := list(blockstore.ID{}, 99); !slices.Equal(got, want) {
		t.Fatalf("list %v, want %v", got, want)
	}

	if got := list(a.ID, 99); !slices.Equal(got, want[1:]) {
		t.Fatalf("list after the first %v, want %v", got, want[1:])
	}
	if got := list(blockstore.ID{}, 2); !slices.Equal(got, want[:2]) {
		t.Fatalf("two of the list %v, want %v", got, want[:2])
	}

	must(t, s.Sync(ctx))
	if got := list(blockstore.ID{}, 99); !slices.Equal(got, want) {
		t.Fatalf("list after a sync %v, want %v", got, want)
	}
}

func testUsageCountsLiveBlocks(t *testing.T, s blockstore.Store) {
	reporter := s.(blockstore.UsageReporter)
	requireLiveBlocks := func(blocks int64) {
		t.Helper()
		usage := reporter.Usage()
		if usage.Live != blocks*blockstore.Size {
			t.Fatalf("live %d, want %d blocks", usage.Live, blocks)
		}
		if usage.Disk < usage.Live {
			t.Fatalf("%d bytes on disk for %d live", usage.Disk, usage.Live)
		}
	}

	requireLiveBlocks(0)
	a, b := Extent(1, 10), Extent(2, 5)
	must(t, s.Put(ctx, a, b))
	requireLiveBlocks(15)
	must(t, s.Put(ctx, a))
	requireLiveBlocks(15)

	must(t, s.Delete(ctx, span(a, 2, 3)))
	requireLiveBlocks(12)
	must(t, s.Delete(ctx, span(a, 2, 3)))
	requireLiveBlocks(12)
	must(t, s.Sync(ctx))
	must(t, s.Delete(ctx, span(a, 0, 10)))
	requireLiveBlocks(5)
}

func testGetRawReturnsSums(t *testing.T, s blockstore.Store) {
	raw := s.(blockstore.RawReader)
	for _, n := range []int{20, 1000} {
		extent := Extent(uint64(n), n)
		must(t, s.Put(ctx, extent))
		for _, first := range []int{0, 3} {
			p, sums := make([]byte, 9*blockstore.Size), make([]blockstore.Sum, 9)
			must(t, raw.GetRaw(ctx, span(extent, first, 9), p, sums))
			if !slices.Equal(sums, extent.Sums[first:first+9]) || blockstore.Verify(p, sums) != nil {
				t.Fatalf("blocks %d+9 of %d: other bytes or sums", first, n)
			}
		}
		must(t, s.Delete(ctx, span(extent, 4, 1)))
		requireKind(t, raw.GetRaw(ctx, span(extent, 3, 9), make([]byte, 9*blockstore.Size), make([]blockstore.Sum, 9)),
			fault.NotExist)
	}
}

func testCanceledCallsFail(t *testing.T, s blockstore.Store) {
	extent := Extent(1, 1)
	must(t, s.Put(ctx, extent))
	canceledCtx, cancel := context.WithCancel(ctx)
	cancel()
	for name, err := range map[string]error{
		"put":    s.Put(canceledCtx, Extent(2, 1)),
		"get":    s.Get(canceledCtx, span(extent, 0, 1), make([]byte, blockstore.Size)),
		"delete": s.Delete(canceledCtx, span(extent, 0, 1)),
		"sync":   s.Sync(canceledCtx),
	} {
		if fault.KindOf(err) != fault.Canceled {
			t.Errorf("%s: %v, want canceled", name, err)
		}
	}
	requireBlocks(t, s, extent, 0, 1)
}

func testConcurrentCallsKeepBytes(t *testing.T, s blockstore.Store) {
	var wg sync.WaitGroup
	shared := Extent(1<<40, 16)
	for worker := range 6 {
		wg.Go(func() {
			buf := make([]byte, 16*blockstore.Size)
			for i := range 30 {
				extent := Extent(uint64(worker*1000+i+1), 1+i%16)
				n := len(extent.Sums)
				err := s.Put(ctx, extent, shared)
				if err == nil && i%10 == worker {
					err = s.Sync(ctx)
				}
				if err == nil {
					err = s.Get(ctx, span(extent, 0, n), buf[:len(extent.Data)])
				}
				if err == nil && !bytes.Equal(buf[:len(extent.Data)], extent.Data) {
					t.Errorf("%v has other bytes", extent.ID)
				}

				if err == nil && i%3 == 0 {
					err = s.Delete(ctx, span(extent, 0, n))
					if err == nil &&
						fault.KindOf(s.Get(ctx, span(extent, 0, 1), buf[:blockstore.Size])) != fault.NotExist {
						t.Errorf("%v is still there", extent.ID)
					}
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}

	wg.Wait()
	requireBlocks(t, s, shared, 0, 16)
}

// A sealed extent is read by whole runs, and a run can be read until its last block is deleted.
func testSealedExtentIsReadByRuns(t *testing.T, s blockstore.Store) {
	var extents []blockstore.Extent
	for _, blocks := range []int{1, 7, 8, 9, 21, 256, 1000} {
		extents = append(extents, Sealed(uint64(blocks), blocks))
	}
	plain := Extent(5000, 16)
	must(t, s.Put(ctx, append(extents, plain)...))
	must(t, s.Put(ctx, extents...))

	for _, extent := range extents {
		checkRuns(t, s, extent, func(int) bool { return true })
		for _, wrong := range []struct{ first, count, bytes int }{
			{0, len(extent.Sums), len(extent.Sums) * blockstore.Size}, {0, 1, blockstore.Size},
		} {
			buf := make([]byte, wrong.bytes)
			requireKind(t, s.Get(ctx, span(extent, wrong.first, wrong.count), buf), fault.Invalid)
		}
	}

	requireKind(t, s.Get(ctx, span(plain, 0, 8), make([]byte, blockstore.SealedBytes(8))), fault.Invalid)
	extent := extents[4]
	requireKind(t, s.Get(ctx, span(extent, 0, 7), make([]byte, blockstore.SealedBytes(7))), fault.Invalid)
	requireKind(t, s.Get(ctx, span(extent, 4, 8), make([]byte, blockstore.SealedBytes(8))), fault.Invalid)

	must(t, s.Delete(ctx, span(extent, 1, 7), span(extent, 8, 8), span(extent, 16, 4)))
	checkRuns(t, s, extent, func(run int) bool { return run != 1 })
	must(t, s.Put(ctx, extent)) // again: deleted blocks stay deleted
	must(t, s.Delete(ctx, span(extent, 20, 1)))
	checkRuns(t, s, extent, func(run int) bool { return run == 0 })
	must(t, s.Delete(ctx, span(extent, 0, 1)))
	checkRuns(t, s, extent, func(int) bool { return false })

	unsealed := Extent(21, 21)
	unsealed.ID = extent.ID
	must(t, s.Put(ctx, extent))
	requireKind(t, s.Put(ctx, unsealed), fault.Exist)
	unsealed.Key = extent.Key
	requireKind(t, s.Put(ctx, unsealed), fault.Invalid)
}

// checkRuns checks which runs of a sealed extent can be read, and that they have their bytes.
func checkRuns(t testing.TB, s blockstore.Store, extent blockstore.Extent, exists func(run int) bool) {
	t.Helper()
	const run = blockstore.RunBlocks
	for first := 0; first < len(extent.Sums); first += run {
		runSpan := span(extent, first, 1).Runs(uint32(len(extent.Sums)))
		buf := make([]byte, blockstore.SealedBytes(runSpan.Count))
		err := s.Get(ctx, runSpan, buf)
		offset := blockstore.SealedBytes(runSpan.First)
		switch present := exists(first / run); {
		case present && err != nil:
			t.Fatalf("run %d of %v: %v", first/run, extent.ID, err)
		case present && !bytes.Equal(buf, extent.Data[offset:offset+int64(len(buf))]):
			t.Fatalf("run %d of %v has other bytes", first/run, extent.ID)
		case !present && fault.KindOf(err) != fault.NotExist:
			t.Fatalf("run %d of %v: %v, want not exist", first/run, extent.ID, err)
		}
	}
}

// The note of an extent stays available while any of its blocks exists.
func testOwnerOutlastsPartialDelete(t *testing.T, s blockstore.Store) {
	lookup := s.(blockstore.ExtentOwnerLookup)
	extent := Extent(5, 6)
	must(t, s.Put(ctx, extent))
	must(t, s.Delete(ctx, blockstore.Span{Extent: extent.ID, First: 0, Count: 3}))
	note, blocks, err := lookup.OwnerOf(ctx, extent.ID)
	if err != nil || note != extent.Note || blocks != 6 {
		t.Fatalf("%+v of %d blocks, %v", note, blocks, err)
	}

	must(t, s.Delete(ctx, blockstore.Span{Extent: extent.ID, First: 0, Count: 6}))
	if _, _, err := lookup.OwnerOf(ctx, extent.ID); fault.KindOf(err) != fault.NotExist {
		t.Fatalf("deleted: %v", err)
	}
}

// A put with a sync stores the extents, and refuses the same input as Put.
func testPutSyncedActsLikePut(t *testing.T, s blockstore.Store) {
	b, c := Extent(1, 3), Extent(2, 1)
	must(t, blockstore.PutSynced(ctx, s, b, c))
	p := make([]byte, len(b.Data))
	must(t, s.Get(ctx, blockstore.Span{Extent: b.ID, Count: 3}, p))
	if !bytes.Equal(p, b.Data) {
		t.Error("other bytes")
	}

	withoutSums := Extent(3, 2)
	withoutSums.Sums = withoutSums.Sums[:1]
	if err := blockstore.PutSynced(ctx, s, withoutSums); err == nil {
		t.Error("an extent without its sums was taken")
	}
}
