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

// stores is upkeep.Upkeep.
type stores interface {
	holder
	DisksOf(context.Context, cluster.PeerID, []blockstore.ID) []byte
	ReportBad(context.Context, cluster.PeerID, blockstore.ID)
}

// question asks for some blocks of a replica.
type question struct {
	replica
	want  blockset.Set
	bytes int64 // its share of the progress

	answered bool
	good     blockset.Set
}

// asker reads replicas on all peers and disks at once. Each disk gets one question at a time, in the order of the
// files, because a hard disk would seek between two streams.
type asker struct {
	stores stores
	quick  bool
	away   sync.Map     // peers that did not answer; they are not asked again
	done   atomic.Int64 // bytes of files that are checked

	known   verified
	batch   map[replica]*question
	planned map[cluster.PeerID][]*question // those of batch that are not asked yet
}

// plan notes a question for askPlanned.
func (a *asker) plan(p cluster.PeerID, s blockstore.Span, bytes int64) {
	r := replica{p, s.Extent}
	q := a.batch[r]
	if _, away := a.away.Load(p); away || a.known.covers(p, s) || (q != nil && q.answered) {
		a.done.Add(bytes)
		return
	}
	if a.batch == nil {
		a.batch = map[replica]*question{}
		a.planned = map[cluster.PeerID][]*question{}
	}
	if q == nil {
		q = &question{replica: r}
		a.batch[r] = q
		a.planned[p] = append(a.planned[p], q)
	}
	q.want = q.want.Union(blockset.Of(s.First, s.Count))
	q.bytes = q.bytes + bytes
}

func (a *asker) askPlanned(ctx context.Context) {
	var all sync.WaitGroup
	for p, list := range a.planned {
		all.Go(func() {
			for _, stream := range a.streams(ctx, p, list) {
				all.Go(func() {
					for _, q := range stream {
						a.ask(ctx, q)
					}
				})
			}
		})
	}
	all.Wait()
	clear(a.planned)
}

// streams divides the questions to a peer.
func (a *asker) streams(ctx context.Context, p cluster.PeerID, list []*question) map[byte][]*question {
	ids := make([]blockstore.ID, len(list))
	numbers := make([]byte, len(list))
	for i, q := range list {
		ids[i] = q.extent
		numbers[i] = byte(i % quickStreams)
	}
	if !a.quick && len(list) > 1 {
		numbers = a.stores.DisksOf(ctx, p, ids)
	}
	streams := map[byte][]*question{}
	for i, n := range numbers {
		streams[n] = append(streams[n], list[i])
	}
	return streams
}

func (a *asker) ask(ctx context.Context, q *question) {
	defer a.done.Add(q.bytes)
	if _, away := a.away.Load(q.peer); away {
		return
	}
	has, err := a.stores.Holds(ctx, q.peer, upkeep.Examine{Extent: q.extent, Quick: a.quick})
	if err != nil {
		a.away.Store(q.peer, true)
		return
	}
	q.answered = true
	q.good = has.Live.Minus(has.Bad)
	if len(q.want.Minus(q.good)) > 0 {
		a.stores.ReportBad(ctx, q.peer, q.extent)
	}
}

// lacking returns the blocks of s that are missing or rotten on a peer, and whether the peer has answered. It asks now
// unless the question was planned.
func (a *asker) lacking(ctx context.Context, p cluster.PeerID, s blockstore.Span) (_ blockset.Set, answered bool) {
	r := replica{p, s.Extent}
	want := blockset.Of(s.First, s.Count)
	q := a.batch[r]
	if q == nil || len(want.Minus(q.good).Minus(q.want)) > 0 {
		if _, away := a.away.Load(p); !away && a.known.covers(p, s) {
			return nil, true
		}
		q = &question{replica: r, want: want}
		a.ask(ctx, q)
	}
	return want.Minus(q.good), q.answered
}

// endBatch keeps only the answers about extents that have blocks of further files.
func (a *asker) endBatch() {
	for r, q := range a.batch {
		a.known.forget(r)
		if len(q.good.Minus(q.want)) > 0 {
			a.known.remember(r, q.good)
		}
	}
	clear(a.batch)
}
