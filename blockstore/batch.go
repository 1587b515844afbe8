package blockstore

import (
	"context"

	"dfs/net/bufpool"
	"dfs/net/fault"
)

// StoredSpan is a span as a store has it. If it is sealed, it consists of whole runs.
type StoredSpan struct {
	Span
	Sealed bool
}

// StoredBytes returns the length of the blocks, with their tags.
func (s StoredSpan) StoredBytes() int { return int(BytesOf(s.Count, s.Sealed)) }

// BatchFunc gets the outcome for span i of a batch: its unverified blocks and their sums, or an error as from
// Store.Get. It must not change or keep the blocks.
type BatchFunc func(i int, data []byte, sums []Sum, err error)

// BatchLender is implemented by stores that read many small spans faster together than one by one.
type BatchLender interface {
	// LendBatch calls use once for each span, in order. The failure of one span does not affect the others. If
	// LendBatch itself fails, it has left out the remaining spans.
	LendBatch(ctx context.Context, spans []StoredSpan, use BatchFunc) error
}

// LendBatch is BatchLender.LendBatch for any store.
func LendBatch(ctx context.Context, s Store, spans []StoredSpan, use BatchFunc) error {
	if lender, ok := s.(BatchLender); ok {
		return lender.LendBatch(ctx, spans, use)
	}
	return LendEach(ctx, s, spans, use)
}

// LendEach is LendBatch with one call of the store for each span.
func LendEach(ctx context.Context, s Store, spans []StoredSpan, use BatchFunc) error {
	for i, span := range spans {
		if err := ctx.Err(); err != nil {
			return fault.WrapKind("get", fault.Canceled, err)
		}

		data := bufpool.Get(span.StoredBytes())
		sums, err := GetWithSums(ctx, s, span, data)
		use(i, data, sums, err)
		bufpool.Put(data)
	}
	return nil
}

// GetWithSums fills p with the blocks of span, and returns their sums. It leaves the verification to the caller if the
// store can. Otherwise it computes the sums of the verified blocks.
func GetWithSums(ctx context.Context, s Store, span StoredSpan, p []byte) ([]Sum, error) {
	if raw, ok := s.(RawReader); ok {
		sums := make([]Sum, span.Count)
		return sums, raw.GetRaw(ctx, span.Span, p, sums)
	}
	if err := s.Get(ctx, span.Span, p); err != nil {
		return nil, err
	}
	return SumsOf(p, span.Count, span.Sealed), nil
}
