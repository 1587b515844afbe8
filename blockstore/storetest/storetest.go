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
	b := blockstore.Extent{Data: make([]byte, blocks*blockstore.Size)}
	binary.BigEndian.PutUint64(b.ID[:], n)
	binary.BigEndian.PutUint64(b.ID[8:], rng.Uint64())
	for i := 0; i < len(b.Data); i += 8 {
		binary.LittleEndian.PutUint64(b.Data[i:], rng.Uint64())
	}
	b.Sums = blockstore.Sums(b.Data)
	b.Note = blockstore.ExtentOwner{Ino: n, Off: int64(n) * 512, Session: 3, Time: 4}
	return b
}

// Sealed is Extent for a sealed extent.
func Sealed(n uint64, blocks int) blockstore.Extent {
	b := Extent(n, blocks+blocks/blockstore.RunBlocks+1) // has enough bytes for the tags
	b.Data = b.Data[:blockstore.SealedBytes(uint32(blocks))]
	b.Key = 9
	b.Sums = blockstore.SumsOf(b.Data, uint32(blocks), true)
	return b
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
	lacks := map[string]bool{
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
		if !lacks[c.name] {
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

// requireBlocks checks blocks [first, first+count) of b byte by byte.
func requireBlocks(t *testing.T, s blockstore.Store, b blockstore.Extent, first, count int) {
	t.Helper()
	p := make([]byte, count*blockstore.Size)
	must(t, s.Get(ctx, span(b, first, count), p))
	if !bytes.Equal(p, b.Data[first*blockstore.Size:(first+count)*blockstore.Size]) {
		t.Fatalf("blocks %d+%d of %v have other bytes", first, count, b.ID)
	}
}

func requireMissing(t *testing.T, s blockstore.Store, b blockstore.Extent, first, count int) {
	t.Helper()
	requireKind(t, s.Get(ctx, span(b, first, count), make([]byte, count*blockstore.Size)), fault.NotExist)
}

func span(b blockstore.Extent, first, count int) blockstore.Span {
	return blockstore.Span{Extent: b.ID, First: uint32(first), Count: uint32(count)}
}

func testAllSizesRoundTrip(t *testing.T, s blockstore.Store) {
	for i, blocks := range []int{1, 2, 7, 8, 9, 127, 128, 129, 2048, blockstore.MaxBlocks - 1, blockstore.MaxBlocks} {
		b := Extent(uint64(i+1), blocks)
		must(t, s.Put(ctx, b))
		requireBlocks(t, s, b, 0, blocks)
		must(t, s.Sync(ctx))
		requireBlocks(t, s, b, 0, blocks)
		requireBlocks(t, s, b, blocks-1, 1)
	}
}

func testEverySpanIsReadable(t *testing.T, s blockstore.Store) {
	b := Extent(1, 40)
	must(t, s.Put(ctx, b))

	for first := range 40 {
		for count := 1; first+count <= 40; count += 3 {
			requireBlocks(t, s, b, first, count)
		}
	}

	requireMissing(t, s, b, 0, 41)
	requireMissing(t, s, b, 40, 1)
	requireMissing(t, s, b, 39, 2)
}

func testAbsentExtentFailsOnlyGet(t *testing.T, s blockstore.Store) {
	requireMissing(t, s, Extent(1, 1), 0, 1)
	must(t, s.Delete(ctx, span(Extent(1, 1), 0, 1)))
	must(t, s.Delete(ctx))
	must(t, s.Put(ctx))
	must(t, s.Sync(ctx))
}

func testInvalidInputIsRefused(t *testing.T, s blockstore.Store) {
	b := Extent(1, 2)
	for name, bad := range map[string]blockstore.Extent{
		"no data":      {ID: b.ID},
		"ragged":       {ID: b.ID, Data: b.Data[:700], Sums: b.Sums},
		"few sums":     {ID: b.ID, Data: b.Data, Sums: b.Sums[:1]},
		"too many":     Extent(1, blockstore.MaxBlocks+1),
		"without sums": {ID: b.ID, Data: b.Data},
	} {
		if err := s.Put(ctx, bad); fault.KindOf(err) != fault.Invalid {
			t.Errorf("%s: %v, want invalid", name, err)
		}
	}

	requireMissing(t, s, b, 0, 1)
	must(t, s.Put(ctx, b))
	requireKind(t, s.Get(ctx, span(b, 0, 1), make([]byte, 511)), fault.Invalid)
	requireKind(t, s.Get(ctx, span(b, 0, 0), nil), fault.Invalid)
	big := blockstore.Span{Extent: b.ID, First: 1<<32 - 1, Count: 2}
	requireKind(t, s.Get(ctx, big, make([]byte, 2*blockstore.Size)), fault.Invalid)
	must(t, s.Delete(ctx, big)) // these blocks do not exist
	requireBlocks(t, s, b, 0, 2)
}

func testPutIsIdempotent(t *testing.T, s blockstore.Store) {
	b := Extent(1, 20)
	must(t, s.Put(ctx, b))
	must(t, s.Put(ctx, b))
	must(t, s.Put(ctx, b, b))

	other := Extent(2, 20)
	other.ID = b.ID
	requireKind(t, s.Put(ctx, other), fault.Exist)
	longer := Extent(1, 21)
	longer.ID = b.ID
	requireKind(t, s.Put(ctx, longer), fault.Exist)

	must(t, s.Sync(ctx))
	requireKind(t, s.Put(ctx, other), fault.Exist)
	must(t, s.Put(ctx, b))
	requireBlocks(t, s, b, 0, 20)
}

func testWrongSumsAreRefused(t *testing.T, s blockstore.Store) {
	b := Extent(1, 9)
	b.Sums = slices.Clone(b.Sums)
	b.Sums[4]++
	requireKind(t, s.Put(ctx, b), fault.Corrupt)
	requireMissing(t, s, b, 0, 1)
}

func testPutCopiesData(t *testing.T, s blockstore.Store) {
	b := Extent(1, 3)
	mine := blockstore.Extent{ID: b.ID, Data: bytes.Clone(b.Data), Sums: slices.Clone(b.Sums)}
	must(t, s.Put(ctx, mine))
	clear(mine.Data)
	clear(mine.Sums)
	requireBlocks(t, s, b, 0, 3)
}

func testBatchOfManyExtents(t *testing.T, s blockstore.Store) {
	var all []blockstore.Extent
	for i := range 500 {
		all = append(all, Extent(uint64(i), 1+i%5))
	}
	must(t, s.Put(ctx, all...))
	must(t, s.Sync(ctx))

	var spans []blockstore.Span
	for i, b := range all {
		requireBlocks(t, s, b, 0, len(b.Sums))
		if i%2 == 0 {
			spans = append(spans, span(b, 0, len(b.Sums)))
		}
	}

	must(t, s.Delete(ctx, spans...))
	for i, b := range all {
		if i%2 == 0 {
			requireMissing(t, s, b, 0, 1)
		} else {
			requireBlocks(t, s, b, 0, len(b.Sums))
		}
	}
}

func testPartialDeleteKeepsRest(t *testing.T, s blockstore.Store) {
	b := Extent(1, 10)
	must(t, s.Put(ctx, b))

	must(t, s.Delete(ctx, span(b, 3, 2)))
	requireMissing(t, s, b, 3, 1)
	requireMissing(t, s, b, 4, 1)
	requireMissing(t, s, b, 0, 10)
	requireMissing(t, s, b, 2, 2)
	requireBlocks(t, s, b, 0, 3)
	requireBlocks(t, s, b, 5, 5)

	must(t, s.Delete(ctx, span(b, 2, 4), span(b, 9, 100))) // overlapping, and beyond the end
	requireBlocks(t, s, b, 0, 2)
	requireBlocks(t, s, b, 6, 3)
	requireMissing(t, s, b, 2, 1)
	requireMissing(t, s, b, 9, 1)
	must(t, s.Put(ctx, b)) // the same bytes again
	requireBlocks(t, s, b, 6, 3)
}

func testDeletedExtentCanBePutAgain(t *testing.T, s blockstore.Store) {
	b := Extent(1, 6)
	must(t, s.Put(ctx, b))
	must(t, s.Delete(ctx, span(b, 0, 4)))
	must(t, s.Sync(ctx))
	must(t, s.Delete(ctx, span(b, 4, 2)))
	requireMissing(t, s, b, 0, 1)
	requireMissing(t, s, b, 5, 1)

	must(t, s.Put(ctx, b)) // deleted, so it can be stored again
	requireBlocks(t, s, b, 0, 6)
}

func testListIsOrderedAndPaged(t *testing.T, s blockstore.Store) {
	l := s.(blockstore.Lister)
	type listedExtent struct {
		id     blockstore.ID
		blocks uint32
	}
	list := func(after blockstore.ID, limit int) (out []listedExtent) {
		must(t, l.List(ctx, after, func(id blockstore.ID, blocks uint32) bool {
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
	z := s.(blockstore.UsageReporter)
	live := func(blocks int64) {
		t.Helper()
		u := z.Usage()
		if u.Live != blocks*blockstore.Size {
			t.Fatalf("live %d, want %d blocks", u.Live, blocks)
		}
		if u.Disk < u.Live {
			t.Fatalf("%d bytes on disk for %d live", u.Disk, u.Live)
		}
	}

	live(0)
	a, b := Extent(1, 10), Extent(2, 5)
	must(t, s.Put(ctx, a, b))
	live(15)
	must(t, s.Put(ctx, a))
	live(15)

	must(t, s.Delete(ctx, span(a, 2, 3)))
	live(12)
	must(t, s.Delete(ctx, span(a, 2, 3)))
	live(12)
	must(t, s.Sync(ctx))
	must(t, s.Delete(ctx, span(a, 0, 10)))
	live(5)
}

func testGetRawReturnsSums(t *testing.T, s blockstore.Store) {
	raw := s.(blockstore.RawReader)
	for _, n := range []int{20, 1000} {
		b := Extent(uint64(n), n)
		must(t, s.Put(ctx, b))
		for _, first := range []int{0, 3} {
			p, sums := make([]byte, 9*blockstore.Size), make([]blockstore.Sum, 9)
			must(t, raw.GetRaw(ctx, span(b, first, 9), p, sums))
			if !slices.Equal(sums, b.Sums[first:first+9]) || blockstore.Verify(p, sums) != nil {
				t.Fatalf("blocks %d+9 of %d: other bytes or sums", first, n)
			}
		}
		must(t, s.Delete(ctx, span(b, 4, 1)))
		requireKind(t, raw.GetRaw(ctx, span(b, 3, 9), make([]byte, 9*blockstore.Size), make([]blockstore.Sum, 9)),
			fault.NotExist)
	}
}

func testCanceledCallsFail(t *testing.T, s blockstore.Store) {
	b := Extent(1, 1)
	must(t, s.Put(ctx, b))
	done, cancel := context.WithCancel(ctx)
	cancel()
	for name, err := range map[string]error{
		"put":    s.Put(done, Extent(2, 1)),
		"get":    s.Get(done, span(b, 0, 1), make([]byte, blockstore.Size)),
		"delete": s.Delete(done, span(b, 0, 1)),
		"sync":   s.Sync(done),
	} {
		if fault.KindOf(err) != fault.Canceled {
			t.Errorf("%s: %v, want canceled", name, err)
		}
	}
	requireBlocks(t, s, b, 0, 1)
}

func testConcurrentCallsKeepBytes(t *testing.T, s blockstore.Store) {
	var wg sync.WaitGroup
	shared := Extent(1<<40, 16)
	for w := range 6 {
		wg.Go(func() {
			p := make([]byte, 16*blockstore.Size)
			for i := range 30 {
				b := Extent(uint64(w*1000+i+1), 1+i%16)
				n := len(b.Sums)
				err := s.Put(ctx, b, shared)
				if err == nil && i%10 == w {
					err = s.Sync(ctx)
				}
				if err == nil {
					err = s.Get(ctx, span(b, 0, n), p[:len(b.Data)])
				}
				if err == nil && !bytes.Equal(p[:len(b.Data)], b.Data) {
					t.Errorf("%v has other bytes", b.ID)
				}

				if err == nil && i%3 == 0 {
					err = s.Delete(ctx, span(b, 0, n))
					if err == nil && fault.KindOf(s.Get(ctx, span(b, 0, 1), p[:blockstore.Size])) != fault.NotExist {
						t.Errorf("%v is still there", b.ID)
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
	var all []blockstore.Extent
	for _, blocks := range []int{1, 7, 8, 9, 21, 256, 1000} {
		all = append(all, Sealed(uint64(blocks), blocks))
	}
	plain := Extent(5000, 16)
	must(t, s.Put(ctx, append(all, plain)...))
	must(t, s.Put(ctx, all...))

	for _, b := range all {
		checkRuns(t, s, b, func(int) bool { return true })
		for _, wrong := range []struct{ first, count, bytes int }{
			{0, len(b.Sums), len(b.Sums) * blockstore.Size}, {0, 1, blockstore.Size},
		} {
			p := make([]byte, wrong.bytes)
			requireKind(t, s.Get(ctx, span(b, wrong.first, wrong.count), p), fault.Invalid)
		}
	}

	requireKind(t, s.Get(ctx, span(plain, 0, 8), make([]byte, blockstore.SealedBytes(8))), fault.Invalid)
	b := all[4]
	requireKind(t, s.Get(ctx, span(b, 0, 7), make([]byte, blockstore.SealedBytes(7))), fault.Invalid)
	requireKind(t, s.Get(ctx, span(b, 4, 8), make([]byte, blockstore.SealedBytes(8))), fault.Invalid)

	must(t, s.Delete(ctx, span(b, 1, 7), span(b, 8, 8), span(b, 16, 4)))
	checkRuns(t, s, b, func(run int) bool { return run != 1 })
	must(t, s.Put(ctx, b)) // again: deleted blocks stay deleted
	must(t, s.Delete(ctx, span(b, 20, 1)))
	checkRuns(t, s, b, func(run int) bool { return run == 0 })
	must(t, s.Delete(ctx, span(b, 0, 1)))
	checkRuns(t, s, b, func(int) bool { return false })

	odd := Extent(21, 21)
	odd.ID = b.ID
	must(t, s.Put(ctx, b))
	requireKind(t, s.Put(ctx, odd), fault.Exist)
	odd.Key = b.Key
	requireKind(t, s.Put(ctx, odd), fault.Invalid)
}

// checkRuns checks which runs of a sealed extent can be read, and that they have their bytes.
func checkRuns(t testing.TB, s blockstore.Store, b blockstore.Extent, exists func(run int) bool) {
	t.Helper()
	const run = blockstore.RunBlocks
	for first := 0; first < len(b.Sums); first += run {
		x := span(b, first, 1).Runs(uint32(len(b.Sums)))
		p := make([]byte, blockstore.SealedBytes(x.Count))
		err := s.Get(ctx, x, p)
		at := blockstore.SealedBytes(x.First)
		switch there := exists(first / run); {
		case there && err != nil:
			t.Fatalf("run %d of %v: %v", first/run, b.ID, err)
		case there && !bytes.Equal(p, b.Data[at:at+int64(len(p))]):
			t.Fatalf("run %d of %v has other bytes", first/run, b.ID)
		case !there && fault.KindOf(err) != fault.NotExist:
			t.Fatalf("run %d of %v: %v, want not exist", first/run, b.ID, err)
		}
	}
}

// The note of an extent stays available while any of its blocks exists.
func testOwnerOutlastsPartialDelete(t *testing.T, s blockstore.Store) {
	n := s.(blockstore.ExtentOwnerLookup)
	b := Extent(5, 6)
	must(t, s.Put(ctx, b))
	must(t, s.Delete(ctx, blockstore.Span{Extent: b.ID, First: 0, Count: 3}))
	note, blocks, err := n.OwnerOf(ctx, b.ID)
	if err != nil || note != b.Note || blocks != 6 {
		t.Fatalf("%+v of %d blocks, %v", note, blocks, err)
	}

	must(t, s.Delete(ctx, blockstore.Span{Extent: b.ID, First: 0, Count: 6}))
	if _, _, err := n.OwnerOf(ctx, b.ID); fault.KindOf(err) != fault.NotExist {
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

	bad := Extent(3, 2)
	bad.Sums = bad.Sums[:1]
	if err := blockstore.PutSynced(ctx, s, bad); err == nil {
		t.Error("an extent without its sums was taken")
	}
}
