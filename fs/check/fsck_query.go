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

// quickStreams is the number of concurrent questions to a peer that only looks into its index.
const quickStreams = 16

// peerReplicaExaminer is implemented by upkeep.StoreMaintainer.
type peerReplicaExaminer interface {
	extentExaminer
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

// replicaReader reads replicas on all peers and disks at once. Each disk gets one question at a time, in the order of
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
				wg.Go(func() {
					for _, q := range stream {
						rr.runQuery(ctx, q)
					}
				})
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
	ids := make([]blockstore.ID, len(list))
	numbers := make([]byte, len(list))
	for i, q := range list {
		ids[i] = q.extent
		numbers[i] = byte(i % quickStreams)
	}
	if !rr.quick && len(list) > 1 {
		numbers = rr.stores.DisksOf(ctx, peer, ids)
	}
	streams := map[byte][]*replicaQuery{}
	for i, n := range numbers {
		streams[n] = append(streams[n], list[i])
	}
	return streams
}

func (rr *replicaReader) runQuery(ctx context.Context, q *replicaQuery) {
	defer rr.checkedBytes.Add(q.bytes)
	if _, away := rr.silentPeers.Load(q.peer); away {
		return
	}
	reply, err := rr.stores.ExamineAt(ctx, q.peer, upkeep.ExtentHealthRequest{Extent: q.extent, Quick: rr.quick})
	if err != nil {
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
		rr.runQuery(ctx, q)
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
