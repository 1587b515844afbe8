package remote

import (
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/net/bufpool"
	"dfs/net/fault"
	"dfs/net/wire"
)

var _ blockstore.BatchLender = (*Store)(nil)

// LendBatch implements blockstore.BatchLender, with as few requests as the limits allow. It needs level.TrueResults.
func (s *Store) LendBatch(ctx context.Context, spans []blockstore.StoredSpan, use blockstore.BatchFunc) error {
	for first := 0; first < len(spans); {
		req := &getBatchRequest{}
		for _, span := range spans[first:] {
			if !req.add(span) {
				break
			}
		}
		if len(req.spans) == 0 {
			return fault.New("remote get", fault.Invalid, "%v", spans[first])
		}

		reply := &batchReply{request: req}
		if err := s.call(ctx, "remote get", req, reply); err != nil {
			return err
		}

		data := reply.data
		sums := reply.sums
		for i, span := range req.spans {
			n := span.StoredBytes()
			use(first+i, data[:n:n], sums[:span.Count], reply.outcomes[i].err(span))
			data = data[n:]
			sums = sums[span.Count:]
		}
		reply.body.Reuse()
		first += len(req.spans)
	}
	return nil
}

// serveBatch reads the spans of a request. Like serveGet, it leaves the verification to the reader.
func serveBatch(ctx context.Context, s blockstore.Store, req *getBatchRequest) (wire.Message, error) {
	reply := &pooledBatchReply{batchReply{
		outcomes: make([]spanOutcome, 0, len(req.spans)),
		sums:     make([]blockstore.Sum, 0, req.blocks),
		data:     bufpool.Get(req.bytes)[:0],
	}}

	err := blockstore.LendBatch(ctx, s, req.spans, func(i int, data []byte, sums []blockstore.Sum, err error) {
		if err != nil {
			data = make([]byte, req.spans[i].StoredBytes())
			sums = make([]blockstore.Sum, req.spans[i].Count)
		}
		reply.outcomes = append(reply.outcomes, outcomeOf(err))
		reply.sums = append(reply.sums, sums...)
		reply.data = append(reply.data, data...)
	})
	return reply, err
}

// spanOutcome tells whether a store could read one span of a batch. The numbers are sent.
type spanOutcome byte

const (
	spanRead spanOutcome = iota
	spanMissing
	spanCorrupt
	spanFailed // any other error, which says nothing about the replica
)

func outcomeOf(err error) spanOutcome {
	switch {
	case err == nil:
		return spanRead
	case fault.KindOf(err) == fault.NotExist:
		return spanMissing
	case fault.KindOf(err) == fault.Corrupt:
		return spanCorrupt
	}
	return spanFailed
}

func (o spanOutcome) err(span blockstore.StoredSpan) error {
	switch o {
	case spanRead:
		return nil
	case spanMissing:
		return fault.New("remote get", fault.NotExist, "%v", span.Span)
	case spanCorrupt:
		return fault.New("remote get", fault.Corrupt, "%v", span.Span)
	}
	return fault.New("remote get", fault.Other, "the peer cannot read %v", span.Span)
}

// getBatchRequest asks for spans of many extents, at most blockstore.MaxBlocks blocks in all.
type getBatchRequest struct {
	spans  []blockstore.StoredSpan
	blocks int // of all spans
	bytes  int // length of these blocks
}

// add appends a span, unless it is impossible or the answer would become too long.
func (m *getBatchRequest) add(span blockstore.StoredSpan) bool {
	if !m.reserve(span) {
		return false
	}
	m.spans = append(m.spans, span)
	return true
}

// reserve adds a span to the totals, with the same conditions as add.
func (m *getBatchRequest) reserve(span blockstore.StoredSpan) bool {
	if !span.IsPossible() || m.blocks+int(span.Count) > blockstore.MaxBlocks || m.bytes+span.StoredBytes() > bytesMax {
		return false
	}
	m.blocks += int(span.Count)
	m.bytes += span.StoredBytes()
	return true
}

func (*getBatchRequest) Kind() wire.Kind { return kindGetBatch }

func (m *getBatchRequest) Append(b []byte) []byte {
	return wire.AppendFields(slices.Grow(b, 24*len(m.spans)), m.fields)
}

func (m *getBatchRequest) Decode(b []byte) error {
	*m = getBatchRequest{}
	return wire.ReadFields(b, m.fields)
}

func (m *getBatchRequest) fields(f *wire.FieldCodec) {
	wire.List(f, &m.spans, blockstore.MaxBlocks, func(span *blockstore.StoredSpan) {
		spanFields(f, &span.Span)
		wire.Bools(f, &span.Sealed)
		if f.Reading() && !m.reserve(*span) {
			f.Fail(fault.New("decode batch", fault.Invalid, "%v after %d blocks", span.Span, m.blocks))
		}
	})
}

// batchReply answers getBatchRequest with the blocks of all spans, and the sums they were stored with. A span that was
// not read has zeros in both, so the request alone determines all lengths.
type batchReply struct {
	outcomes []spanOutcome
	sums     []blockstore.Sum
	data     []byte

	request *getBatchRequest      // set by the receiver
	body    wire.UndecodedMessage // has the memory of data
}

var _ wire.PayloadCopier = (*batchReply)(nil)

// Received implements wire.PayloadCopier.
func (m *batchReply) Received(b wire.UndecodedMessage) { m.body = b }

func (*batchReply) Kind() wire.Kind { return kindBatch }

func (m *batchReply) Append(b []byte) []byte {
	b = slices.Grow(b, len(m.outcomes)+4*len(m.sums)+4)
	for _, outcome := range m.outcomes {
		b = append(b, byte(outcome))
	}
	return appendSums(b, m.sums)
}

func (m *batchReply) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.outcomes = make([]spanOutcome, len(m.request.spans))
	for i := range m.outcomes {
		m.outcomes[i] = spanOutcome(r.Byte())
	}
	m.sums = readSums(r, m.request.blocks)
	if err := r.Done(); err != nil {
		return err
	}

	if len(m.sums) != m.request.blocks {
		return fault.New("decode batch", fault.Invalid, "%d sums for %d blocks", len(m.sums), m.request.blocks)
	}
	return nil
}

func (m *batchReply) Payload() [][]byte { return [][]byte{m.data} }

func (m *batchReply) SetPayload(p []byte) error {
	if len(p) != m.request.bytes {
		return fault.New("decode batch", fault.Invalid, "%d bytes instead of %d", len(p), m.request.bytes)
	}
	m.data = p
	return nil
}

// pooledBatchReply is a reply whose data is a spare buffer.
type pooledBatchReply struct{ batchReply }

var _ wire.BufferReclaimingReply = (*pooledBatchReply)(nil)

// Sent implements wire.BufferReclaimingReply.
func (m *pooledBatchReply) Sent() { bufpool.Put(m.data) }
