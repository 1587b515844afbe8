package check

import (
	"context"
	"sync"
	"sync/atomic"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
)

// peerReplicaExaminer is implemented by upkeep.StoreMaintainer.
type peerReplicaExaminer interface {
	ExamineManyAt(_ context.Context, _ cluster.PeerID, _ []blockstore.ID, quick bool) ([]*upkeep.ExamineReply, error)
	DisksOf(context.Context, cluster.PeerID, []blockstore.ID) []byte
	ReportBad(context.Context, cluster.PeerID, blockstore.ID)
}

// replicaQuery asks for some blocks of a replica.
type replicaQuery struct {
	replicaKey
	wantedBlocks blockset.Set
	bytes        int64 // its share of the progress

	answered   bool
	goodBlocks blockset.Set
}

// replicaReader reads replicas on all peers and disks at once. Each disk gets one request at a time, in the order of
// the files, because a hard disk would seek between two streams.
type replicaReader struct {
	stores       peerReplicaExaminer
	quick        bool
	silentPeers  sync.Map     // peers that did not answer; they are not asked again
	checkedBytes atomic.Int64 // bytes of files that are checked

	verified verifiedCache
	batch    map[replicaKey]*replicaQuery
	planned  map[cluster.PeerID][]*replicaQuery // those of batch that are not asked yet
}

// planQuery notes a question for runPlannedQueries.
func (rr *replicaReader) planQuery(peer cluster.PeerID, span blockstore.Span, bytes int64) {
	r := replicaKey{peer, span.Extent}
	q := rr.batch[r]
	if _, away := rr.silentPeers.Load(peer); away || rr.verified.covers(peer, span) || (q != nil && q.answered) {
		rr.checkedBytes.Add(bytes)
		return
	}
	if rr.batch == nil {
		rr.batch = map[replicaKey]*replicaQuery{}
		rr.planned = map[cluster.PeerID][]*replicaQuery{}
	}
	if q == nil {
		q = &replicaQuery{replicaKey: r}
		rr.batch[r] = q
		rr.planned[peer] = append(rr.planned[peer], q)
	}
	q.wantedBlocks = q.wantedBlocks.Union(blockset.Of(span.First, span.Count))
	q.bytes += bytes
}

func (rr *replicaReader) runPlannedQueries(ctx context.Context) {
	var wg sync.WaitGroup
	for p, list := range rr.planned {
		wg.Go(func() {
			for _, stream := range rr.splitIntoStreams(ctx, p, list) {
				wg.Go(func() { rr.runQueries(ctx, p, stream) })
			}
		})
	}
	wg.Wait()
	clear(rr.planned)
}

// splitIntoStreams divides the questions to a peer.
func (rr *replicaReader) splitIntoStreams(
	ctx context.Context, peer cluster.PeerID, list []*replicaQuery,
) map[byte][]*replicaQuery {
	if rr.quick || len(list) == 1 {
		return map[byte][]*replicaQuery{0: list}
	}
	streams := map[byte][]*replicaQuery{}
	for i, disk := range rr.stores.DisksOf(ctx, peer, extentsOf(list)) {
		streams[disk] = append(streams[disk], list[i])
	}
	return streams
}

func extentsOf(list []*replicaQuery) []blockstore.ID {
	ids := make([]blockstore.ID, len(list))
	for i, q := range list {
		ids[i] = q.extent
	}
	return ids
}

// runQueries asks a peer the questions in their order, many in one request.
func (rr *replicaReader) runQueries(ctx context.Context, peer cluster.PeerID, list []*replicaQuery) {
	for ids := extentsOf(list); len(list) > 0 && ctx.Err() == nil; {
		if _, away := rr.silentPeers.Load(peer); away {
			break
		}
		replies, err := rr.stores.ExamineManyAt(ctx, peer, ids, rr.quick)
		if err != nil {
			rr.silentPeers.Store(peer, true)
			break
		}
		for i, reply := range replies {
			rr.noteAnswer(ctx, list[i], reply)
		}
		list = list[len(replies):]
		ids = ids[len(replies):]
	}

	for _, unanswered := range list {
		rr.checkedBytes.Add(unanswered.bytes)
	}
}

// noteAnswer takes the reply to q, which is nil if the peer could not examine the extent.
func (rr *replicaReader) noteAnswer(ctx context.Context, q *replicaQuery, reply *upkeep.ExamineReply) {
	rr.checkedBytes.Add(q.bytes)
	if reply == nil {
		rr.silentPeers.Store(q.peer, true)
		return
	}
	q.answered = true
	q.goodBlocks = reply.Live.Minus(reply.Bad)
	if len(q.wantedBlocks.Minus(q.goodBlocks)) > 0 {
		rr.stores.ReportBad(ctx, q.peer, q.extent)
	}
}

// missingBlocks returns the blocks of s that are missing or rotten on a peer, and whether the peer has answered. It
// asks now unless the question was planned.
func (rr *replicaReader) missingBlocks(
	ctx context.Context, peer cluster.PeerID, span blockstore.Span,
) (_ blockset.Set, answered bool) {
	r := replicaKey{peer, span.Extent}
	want := blockset.Of(span.First, span.Count)
	q := rr.batch[r]
	if q == nil || len(want.Minus(q.goodBlocks).Minus(q.wantedBlocks)) > 0 {
		if _, away := rr.silentPeers.Load(peer); !away && rr.verified.covers(peer, span) {
			return nil, true
		}
		q = &replicaQuery{replicaKey: r, wantedBlocks: want}
		rr.runQueries(ctx, peer, []*replicaQuery{q})
	}
	return want.Minus(q.goodBlocks), q.answered
}

// endBatch keeps only the answers about extents that have blocks of further files.
func (rr *replicaReader) endBatch() {
	for r, q := range rr.batch {
		rr.verified.forget(r)
		if len(q.goodBlocks.Minus(q.wantedBlocks)) > 0 {
			rr.verified.remember(r, q.goodBlocks)
		}
	}
	clear(rr.batch)
}
