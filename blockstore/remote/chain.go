package remote

import (
	"context"
	"crypto/rand"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// ReplicationChain is one put for several stores, whose bytes leave the writer only once: each holder forwards them to
// the next as they arrive. Call Feed and Put once for each store, all at the same time.
type ReplicationChain struct {
	self        cluster.PeerID
	stores      []*Store
	firstHeader chainedPutHeader // as the writer sends it
	data        [][]byte
}

// NewReplicationChain returns the chain from the peer self through the stores, or nil if the extents do not fit into
// one request.
func NewReplicationChain(self cluster.PeerID, stores []*Store, extents []blockstore.Extent) *ReplicationChain {
	if countFitting(extents) < len(extents) {
		return nil
	}
	m := putRequest{extents: extents}
	fields := m.Append(nil)
	t := chainedPutHeader{
		fieldBytes:    uint32(len(fields)),
		fieldsSum:     uint32(blockstore.SumOf(fields)),
		remainingHops: uint8(len(stores) - 1),
	}
	rand.Read(t.id[:])
	for i := range extents {
		t.payloadBytes += uint32(len(extents[i].Data))
	}
	return &ReplicationChain{self, stores, t, append(m.Payload(), fields)}
}

// headerAt returns the transfer as store i knows it.
func (c *ReplicationChain) headerAt(i int) chainedPutHeader {
	t := c.firstHeader
	t.id = t.id.scopedTo(c.self)
	for _, s := range c.stores[:i] {
		t.id = t.id.scopedTo(s.to)
		t.remainingHops--
	}
	return t
}

// Feed brings the bytes into the memory of holder i. Unless that is the first one, it depends on Feed(i-1).
func (c *ReplicationChain) Feed(ctx context.Context, i int) error {
	if i > 0 {
		return c.stores[i-1].call(ctx, "remote forward", &relayRequest{c.headerAt(i - 1), c.stores[i].to},
			&emptyReply{})
	}
	n := -1
	return c.stores[0].sendParts(ctx, c.firstHeader, c.data, func(context.Context) (int, error) { n++; return n, nil })
}

// Put is Store.Put at store i, or PutSynced if withSync is set, with the bytes that Feed brings. The store itself
// answers.
func (c *ReplicationChain) Put(ctx context.Context, i int, withSync bool) error {
	return c.stores[i].callMutating(ctx, "remote put", &completeUploadRequest{c.headerAt(i), withSync})
}

// sendParts sends all parts of t, in the order in which nextPart names them. It does not read data after its return.
func (s *Store) sendParts(
	ctx context.Context, t chainedPutHeader, data [][]byte, nextPart func(context.Context) (int, error),
) error {
	calls, ctx := errgroup.WithContext(ctx)
	window := sendWindow{extraBytes: int(s.lastWindowExtra.Load())}
	unanswered := 0
	answers := make(chan partRoundTrip, t.parts())
	for range t.parts() {
		i, err := nextPart(ctx)
		if err != nil {
			calls.Go(func() error { return fault.Wrap("remote part", err) })
			break
		}

		// Wait for room in the window, and also use every answer that has come already.
		for ; unanswered >= window.parts() || len(answers) > 0; unanswered-- {
			window.adjust(<-answers)
		}
		if ctx.Err() == nil {
			s.lastWindowExtra.Store(int64(window.extraBytes))
		}

		unanswered++
		parts := window.parts()
		windowFull := unanswered >= window.parts()
		began := time.Now()
		from, to := t.bounds(i)
		m := &uploadPartRequest{t, uint32(i), sliceRange(data, from, to)}
		calls.Go(func() error {
			defer func() { answers <- partRoundTrip{time.Since(began), parts, windowFull} }()
			return s.call(ctx, "remote part", m, &emptyReply{})
		})
	}
	return calls.Wait()
}

// sliceRange returns a range of the concatenation of data, without a copy.
func sliceRange(data [][]byte, from, to int) (out [][]byte) {
	for _, p := range data {
		if from < len(p) && to > 0 {
			out = append(out, p[max(from, 0):min(to, len(p))])
		}
		from, to = from-len(p), to-len(p)
	}
	return out
}
