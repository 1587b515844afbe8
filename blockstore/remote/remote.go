// Package remote is a blockstore.Store whose extents lie on another peer, and serves this peer's store to others.
//
// A put is one request of at most 8,192 blocks (4 MiB), however many extents they belong to; its bytes are sent
// without a copy. A get is one request; the answer has the bytes and the sums they were stored with. The serving peer
// does not verify the blocks that it reads where its store allows that (blockstore.RawReader): the reader's check
// covers the disk, both memories and the network. The store that takes a put verifies its blocks.
//
// A batch gets the spans of many extents with one request (batch.go).
//
// A ReplicationChain brings one put to several stores, and sends its bytes only once.
package remote

import (
	"context"
	"sync/atomic"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

// Options of a Store. The zero value works.
type Options struct {
	// OnStart gets a number that identifies the current run of the remote store. It is called for each answer to a
	// put or a sync, before that call returns. When the number changes, extents that were put before and not synced
	// may be gone. It must not block; nil is allowed.
	OnStart func(start uint64)
}

// Store is the store of one other peer. Callers set the deadlines, since they know how much else is on its way to
// that peer.
type Store struct {
	to              cluster.PeerID
	caller          peer.Caller
	opts            Options
	lastWindowExtra atomic.Int64 // sendWindow.extraBytes of the latest transfer, with which the next one begins
}

var (
	_ blockstore.Store       = (*Store)(nil)
	_ blockstore.Lister      = (*Store)(nil)
	_ blockstore.SyncPutter  = (*Store)(nil)
	_ blockstore.RawReader   = (*Store)(nil)
	_ blockstore.BlockLender = (*Store)(nil)
)

// New returns the store of peer to. It does not connect: caller does that.
func New(caller peer.Caller, to cluster.PeerID, opts Options) *Store {
	if opts.OnStart == nil {
		opts.OnStart = func(uint64) {}
	}
	return &Store{to: to, caller: caller, opts: opts}
}

// Peer returns the peer that keeps the extents.
func (s *Store) Peer() cluster.PeerID { return s.to }

// call sends one request. It returns fault.Canceled if the context has ended already.
func (s *Store) call(ctx context.Context, op string, req, reply wireMessage) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind(op, fault.Canceled, err)
	}
	return fault.Wrap(op, s.caller.Call(ctx, s.to, req, reply))
}

// callMutating sends a request that changes or syncs the store, and reports the store's start to OnStart.
func (s *Store) callMutating(ctx context.Context, op string, req wireMessage) error {
	var reply storedReply
	err := s.call(ctx, op, req, &reply)
	if err == nil {
		s.opts.OnStart(reply.runID)
	}
	return err
}

// Put sends as few requests as the limits allow, one after the other. When one fails, the extents of those before it
// are stored.
func (s *Store) Put(ctx context.Context, extents ...blockstore.Extent) error {
	return s.put(ctx, false, extents)
}

// PutSynced asks for a sync with its last request, which covers the earlier ones too.
func (s *Store) PutSynced(ctx context.Context, extents ...blockstore.Extent) error {
	return s.put(ctx, true, extents)
}

// bytesMax is the most bytes in one put: those of the longest extent, sealed. Many small sealed extents have more tags.
var bytesMax = int(blockstore.SealedBytes(blockstore.MaxBlocks))

// countFitting returns how many of the extents fit into one put.
func countFitting(extents []blockstore.Extent) int {
	n := 0
	blocks := 0
	bytes := 0
	for ; n < len(extents) && blocks+len(extents[n].Sums) <= blockstore.MaxBlocks &&
		bytes+len(extents[n].Data) <= bytesMax; n++ {
		blocks += len(extents[n].Sums)
		bytes += len(extents[n].Data)
	}
	return n
}

func (s *Store) put(ctx context.Context, withSync bool, extents []blockstore.Extent) error {
	for i := range extents {
		if err := extents[i].CheckShape(); err != nil {
			return err
		}
	}

	for len(extents) > 0 {
		n := countFitting(extents)
		m := &putRequest{extents: extents[:n], withSync: withSync && n == len(extents)}
		if err := s.callMutating(ctx, "remote put", m); err != nil {
			return err
		}
		extents = extents[n:]
	}
	return nil
}

// Get returns fault.Corrupt when the blocks do not match their sums, whether the remote disk or the network spoilt
// them.
func (s *Store) Get(ctx context.Context, span blockstore.Span, p []byte) error {
	return s.Lend(ctx, span, p, func(data []byte, sums []blockstore.Sum) error {
		if err := blockstore.Verify(data, sums); err != nil {
			return fault.New("remote get", fault.Corrupt, "%v from %s: %v", span, s.to.Short(), err)
		}
		copy(p, data)
		return nil
	})
}

// GetRaw implements blockstore.RawReader.
func (s *Store) GetRaw(ctx context.Context, span blockstore.Span, p []byte, sums []blockstore.Sum) error {
	return s.Lend(ctx, span, p, func(data []byte, stored []blockstore.Sum) error {
		copy(p, data)
		copy(sums, stored)
		return nil
	})
}

// Lend implements blockstore.BlockLender.
func (s *Store) Lend(
	ctx context.Context, span blockstore.Span, p []byte, use func([]byte, []blockstore.Sum) error,
) error {
	if err := span.Check(p); err != nil {
		return err
	}

	reply := &blocksReply{limit: span.Count}
	req := &getRequest{span: span, sealed: span.IsSealed(len(p))}
	if err := s.call(ctx, "remote get", req, reply); err != nil {
		return err
	}
	defer reply.body.Reuse()

	if len(reply.data) != len(p) || len(reply.sums) != int(span.Count) {
		return fault.New("remote get", fault.Corrupt, "%v from %s: %d bytes, %d sums",
			span, s.to.Short(), len(reply.data), len(reply.sums))
	}
	return use(reply.data, reply.sums)
}

// spansMax is the most spans in one request.
const spansMax = 8192

func (s *Store) Delete(ctx context.Context, spans ...blockstore.Span) error {
	for len(spans) > 0 {
		n := min(len(spans), spansMax)
		if err := s.call(ctx, "remote delete", &deleteRequest{spans: spans[:n]}, &emptyReply{}); err != nil {
			return err
		}
		spans = spans[n:]
	}
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("remote delete", fault.Canceled, err)
	}
	return nil
}

func (s *Store) Sync(ctx context.Context) error {
	return s.callMutating(ctx, "remote sync", &syncRequest{})
}

// pageExtents is the number of extents in a full page of a list.
const pageExtents = 4096

// List asks for one page at a time: it may or may not see changes made between pages.
func (s *Store) List(ctx context.Context, after blockstore.ID, fn func(id blockstore.ID, blocks uint32) bool) error {
	for {
		var page listReply
		if err := s.call(ctx, "remote list", &listRequest{after: after, limit: pageExtents}, &page); err != nil {
			return err
		}
		for _, item := range page.items {
			if !fn(item.id, item.blocks) {
				return nil
			}
			after = item.id
		}
		if len(page.items) < pageExtents {
			return nil
		}
	}
}
