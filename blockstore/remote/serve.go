package remote

import (
	"context"
	"math/rand/v2"

	"dfs/blockstore"
	"dfs/net/bufpool"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

// LossCounter is implemented by stores that can lose unsynced extents without a restart, because one of
// their disks fails.
type LossCounter interface {
	// Losses returns a number that changes before a Sync succeeds without such extents. To other peers, a change looks
	// like a restart.
	Losses() uint64
}

// Handler answers one request from s; it checks every request before s sees it. Make a new one each time s is opened:
// its answers carry a random number that changes with it, by which other peers notice that s was restarted.
func Handler(s blockstore.Store) peer.Handler {
	runID := rand.Uint64()
	currentRunID := func() uint64 { return runID }
	if l, ok := s.(LossCounter); ok {
		currentRunID = func() uint64 { return runID + l.Losses() }
	}

	return func(
		ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
	) (wire.Message, error) {
		switch kind {
		case kindPut, kindPutSynced:
			m := putRequest{withSync: kind == kindPutSynced}
			defer body.Reuse() // no store keeps the memory of a put
			if err := body.DecodeInto(&m); err != nil {
				return nil, err
			}

			reply := &storedReply{currentRunID()}
			if m.withSync {
				return reply, blockstore.PutSynced(ctx, s, m.extents...)
			}
			return reply, s.Put(ctx, m.extents...)
		case kindGet:
			var m getRequest
			if err := body.DecodeInto(&m); err != nil {
				return nil, err
			}
			return serveGet(ctx, s, m)
		case kindGetBatch:
			var m getBatchRequest
			if err := body.DecodeInto(&m); err != nil {
				return nil, err
			}
			return serveBatch(ctx, s, &m)
		case kindDelete:
			var m deleteRequest
			if err := body.DecodeInto(&m); err != nil {
				return nil, err
			}
			return &emptyReply{}, s.Delete(ctx, m.spans...)
		case kindSync:
			var m syncRequest
			if err := body.DecodeInto(&m); err != nil {
				return nil, err
			}

			// The number is read after the sync, so that it shows a disk that was lost during the sync.
			err := s.Sync(ctx)
			return &storedReply{currentRunID()}, err
		case kindProbe:
			body.Reuse()
			return &emptyReply{}, nil
		case kindList:
			var m listRequest
			if err := body.DecodeInto(&m); err != nil {
				return nil, err
			}
			return serveList(ctx, s, m)
		}
		return nil, fault.New("remote serve", fault.Unsupported, "kind %v", kind)
	}
}

// serveGet leaves the verification to the reader if the store can.
func serveGet(ctx context.Context, s blockstore.Store, req getRequest) (wire.Message, error) {
	span := blockstore.StoredSpan{Span: req.span, Sealed: req.sealed}
	data := bufpool.Get(span.StoredBytes())
	sums, err := blockstore.GetWithSums(ctx, s, span, data)
	return &pooledBlocksReply{blocksReply{sums: sums, data: data}}, err
}

func serveList(ctx context.Context, s blockstore.Store, m listRequest) (wire.Message, error) {
	lister, ok := s.(blockstore.Lister)
	if !ok {
		return nil, fault.New("remote serve", fault.Unsupported, "this store does not list")
	}
	page := &listReply{}
	err := lister.List(ctx, m.after, func(id blockstore.ID, n uint32) bool {
		page.items = append(page.items, listedExtent{id, n})
		return len(page.items) < int(m.limit)
	})
	return page, err
}
