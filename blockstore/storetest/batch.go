package storetest

import (
	"bytes"
	"testing"

	"dfs/blockstore"
	"dfs/net/fault"
)

// WantBatchLikeGet checks that a batch has the same outcome for each span as a Get, in order.
func WantBatchLikeGet(t *testing.T, s blockstore.Store, spans []blockstore.StoredSpan) {
	t.Helper()
	next := 0
	must(t, blockstore.LendBatch(ctx, s, spans, func(i int, data []byte, sums []blockstore.Sum, err error) {
		if i != next {
			t.Fatalf("span %d came in place of %d", i, next)
		}
		next++
		if err == nil {
			err = blockstore.Verify(data, sums)
		}

		want := make([]byte, spans[i].StoredBytes())
		wantErr := s.Get(ctx, spans[i].Span, want)
		if fault.KindOf(wantErr) == fault.Invalid && err != nil {
			return // a remote store does not report this kind in a batch
		}
		if (err == nil) != (wantErr == nil) || fault.KindOf(err) != fault.KindOf(wantErr) {
			t.Fatalf("span %d, %v: error %v, want %v", i, spans[i], err, wantErr)
		}
		if err == nil && !bytes.Equal(data, want) {
			t.Fatalf("span %d, %v, has other bytes", i, spans[i])
		}
	}))
	if next != len(spans) {
		t.Fatalf("%d of %d spans were answered", next, len(spans))
	}
}

// WholeSpan returns all blocks of extent.
func WholeSpan(extent blockstore.Extent) blockstore.StoredSpan {
	return blockstore.StoredSpan{Span: span(extent, 0, len(extent.Sums)), Sealed: extent.Key != 0}
}

func testBatchMatchesGets(t *testing.T, s blockstore.Store) {
	plain := Extent(1, 20)
	sealed := Sealed(2, 20)
	deleted := Extent(3, 1)
	longest := Sealed(4, blockstore.MaxBlocks)
	single := Sealed(5, 1)
	must(t, s.Put(ctx, plain, sealed, deleted, longest, single))
	must(t, s.Delete(ctx, span(deleted, 0, 1), span(plain, 10, 1)))

	WantBatchLikeGet(t, s, []blockstore.StoredSpan{
		{Span: span(plain, 2, 3)},
		{Span: span(sealed, 8, 12), Sealed: true},
		WholeSpan(deleted),
		WholeSpan(longest),
		WholeSpan(single),
		WholeSpan(single),
		WholeSpan(plain),
		{Span: span(plain, 19, 2)},
		{Span: span(sealed, 0, 8)},
		{Span: span(sealed, 1, 8), Sealed: true},
		WholeSpan(Extent(6, 1)),
		WholeSpan(sealed),
	})
}
