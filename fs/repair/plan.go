package repair

import (
	"context"
	"slices"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/pool"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// CopyPlan describes the replacement of one record in a file's map. It is executed in three steps: copy or write the
// data, sync it, and commit. Package rewrite uses the same steps.
type CopyPlan struct {
	meta.UnderReplicated
	PieceCount int // number of records in the file's map that refer to the extent
	// PendingDeleters cannot receive a replica, because a pending delete of parts of the extent would destroy it. The
	// list also includes dead peers.
	PendingDeleters []cluster.PeerID
	unhelpfulPeers  []cluster.PeerID // for a crowded extent: peers that would not improve its spread
	NewExtents      []extent.Extent  // the records that replace the old one
	NewHolders      []cluster.PeerID // peers that received a replica and must sync it
	// Session is the session that wrote NewExtents, or 0 if the plan only adds replicas to the existing extent.
	Session            uint64
	Err                error
	hasDeadHolder      bool // one of the replicas is on a dead member
	copiedReadableOnly bool // the new replica lacks the extent's lost blocks

	offsiteTarget   cluster.PeerID   // if set, the plan only adds a replica on this off-site peer
	postponeOffsite bool             // fail with errNeedsOffsiteCopy instead of using the slow link
	offsiteHolders  []cluster.PeerID // off-site peers that also need the data if it is rewritten

	lostExtents []extent.Extent // placeholders between NewExtents for the lost blocks of a stripe
}

// BatchSize returns how many of the leading plans fit into one batch.
func BatchSize(plans []CopyPlan) (n int) {
	bytes := int64(0)
	for n < min(BatchExtents, len(plans)) && bytes < BatchBytes {
		bytes += plans[n].Extent.Span.Bytes()
		n++
	}
	return n
}

// FindPendingDeleters adds a peer to PendingDeleters of each plan whose extent has freed blocks that the peer has not
// deleted yet.
func FindPendingDeleters(v *meta.StateView, id cluster.PeerID, plans map[blockstore.ID][]*CopyPlan) error {
	for after := uint64(0); ; {
		freed, err := v.FreedFor(id, after, freedSpansPerRead)
		if err != nil || len(freed) == 0 {
			return err
		}
		for _, f := range freed {
			for _, s := range f.Spans {
				for _, p := range plans[s.Extent] {
					if !slices.Contains(p.PendingDeleters, id) {
						p.PendingDeleters = append(p.PendingDeleters, id)
					}
				}
			}
			after = f.Index
		}
	}
}

// CoversExtent reports whether the record covers its whole extent. Only such a record can be copied under the extent's
// ID: a copy of a partly overwritten extent would be mistaken for the whole.
func (p *CopyPlan) CoversExtent(shared []meta.PeerBlocks) bool {
	span := p.Extent.Span
	if l := p.Extent.Location; l.IsSealed() && span.Count != l.Blocks {
		return false
	}
	if len(shared) == 0 {
		return p.PieceCount == 1 && span.First == 0
	}
	var all blockset.Set
	for _, h := range shared {
		if h.Peer.IsZero() { // an off-site copy of a shard; a new replica could collide with the shard
			return false
		}
		all = all.Union(h.Blocks)
	}
	return span.First == 0 && all.Len() == span.Count && all.Covers(blockset.Run{End: span.Count})
}

// PeersOf returns the peer of each entry in shared.
func PeersOf(shared []meta.PeerBlocks) (ids []cluster.PeerID) {
	for _, h := range shared {
		ids = append(ids, h.Peer)
	}
	return ids
}

// PieceCountsByExtent counts the pieces of each extent in a window of a file's map, so that the window is read only
// once for all its records.
type PieceCountsByExtent struct {
	ino      meta.Ino
	off, end int64
	count    map[blockstore.ID]int
}

// pieceDistanceMax is the largest distance between two pieces of an extent that was written contiguously. For a
// scattered extent some pieces may lie outside the window, and the first piece may be copied as if it were the whole
// extent. The other pieces are then rewritten as new extents for that peer.
const pieceDistanceMax = blockstore.MaxBlocks * blockstore.Size

// Count returns the number of records in the file's map that refer to the extent of s. Call it in map order.
func (c *PieceCountsByExtent) Count(v *meta.StateView, s meta.UnderReplicated) (int, error) {
	if off := s.Extent.Off; s.Ino != c.ino || off+pieceDistanceMax > c.end {
		*c = PieceCountsByExtent{
			ino:   s.Ino,
			off:   max(0, off-pieceDistanceMax),
			end:   off + 5*pieceDistanceMax,
			count: map[blockstore.ID]int{},
		}
		m, err := v.Extents(c.ino, c.off, c.end-c.off)
		if err != nil {
			return 0, err
		}
		for _, e := range m {
			c.count[e.Span.Extent]++
		}
	}
	return c.count[s.Extent.Span.Extent], nil
}

// AddWritten adds newly written extents, which start at file offset off, to the plan. tail is the number of valid bytes
// in the last block, as in extent.Extent.Tail.
func (p *CopyPlan) AddWritten(session uint64, pieces []pool.WrittenExtent, off int64, tail uint16) {
	p.Session = session
	for _, x := range pieces {
		p.NewExtents = append(p.NewExtents, extent.Extent{Off: off + x.Off, Span: x.Span, Location: x.Location})
		p.NewHolders = append(p.NewHolders, x.Location.Peers...)
	}
	p.NewExtents[len(p.NewExtents)-1].Tail = tail
}

// Discard deletes the extents that were written for p. Call it only if the commit has certainly failed.
func (rp *Repairer) Discard(p *CopyPlan) {
	if p.Session == 0 {
		return // the new replica may already be committed; if not, the sweep deletes it
	}
	for _, e := range p.NewExtents {
		rp.opts.Pool.DeleteLater(e.Span, e.Location.Peers...)
	}
}

// Sync syncs each new holder of the plans once, and reports by peer whether its copies are durable. They are not if the
// peer has restarted since restartMark.
func (rp *Repairer) Sync(ctx context.Context, plans []CopyPlan, restartMark uint64) map[cluster.PeerID]bool {
	var peers []cluster.PeerID
	for _, p := range plans {
		for _, id := range p.NewHolders {
			if !slices.Contains(peers, id) {
				peers = append(peers, id)
			}
		}
	}

	synced := map[cluster.PeerID]bool{}
	for i, err := range rp.opts.Pool.SyncEach(ctx, peers) {
		synced[peers[i]] = err == nil && !rp.opts.Pool.RestartedSince(peers[i], restartMark)
	}
	return synced
}

// CheckDrops runs the drop check for n plans, skipping those that have already failed. nth returns a plan and its drop
// requests. Newly written extents are verified too. A plan that fails gets its Err set and is discarded.
func (rp *Repairer) CheckDrops(ctx context.Context, n int, nth func(int) (*CopyPlan, []*DropRequest)) {
	var requests []*DropRequest
	var owners []*CopyPlan
	for i := range n {
		p, list := nth(i)
		if p.Err != nil {
			continue
		}
		if p.Session != 0 {
			for _, e := range p.NewExtents {
				list = append(list, NewDropRequest(e, e.Location.Peers...))
			}
		}
		for _, r := range list {
			requests = append(requests, r)
			owners = append(owners, p)
		}
	}

	if len(requests) == 0 {
		return
	}
	rp.opts.DropCheck.Check(ctx, requests...)
	for i, p := range owners {
		if p.Err == nil && requests[i].Err != nil {
			p.Err = requests[i].Err
			rp.Discard(p)
		}
	}
}

// failUnsynced fails and discards the plans that have a new replica on a peer that did not sync.
func (rp *Repairer) failUnsynced(plans []CopyPlan, synced map[cluster.PeerID]bool) {
	for i := range plans {
		p := &plans[i]
		for _, id := range p.NewHolders {
			if p.Err == nil && !synced[id] {
				p.Err = fault.New("raise", fault.Unreachable, "%s could not sync its copy", id.Short())
				rp.Discard(p)
			}
		}
	}
}

// commit commits a single plan in its own op.
func (rp *Repairer) commit(ctx context.Context, p *CopyPlan) error {
	switch {
	case p.Ino == meta.Striped:
		return rp.commitShard(ctx, p)
	case p.copiedReadableOnly:
		return rp.Replace(ctx, p, meta.AddDamagedExtentReplica{ReplaceExtents: replacementOf(p)})
	}
	return rp.Replace(ctx, p, replacementOf(p))
}

// Replace proposes op, which replaces the old records with p.NewExtents, and discards these if op is rejected. The op
// fails if the session that wrote them has ended, because the sweep may have deleted them.
func (rp *Repairer) Replace(ctx context.Context, p *CopyPlan, op meta.Op) error {
	if err := ctx.Err(); err != nil { // discard now: the sweep skips the extents of live sessions
		rp.Discard(p)
		return err
	}

	err := rp.proposeWritten(ctx, p.Session, op)
	if isRefusal(err) {
		rp.Discard(p)
	}
	return err
}

// proposeWritten proposes an op that refers to extents written in session. 0 means that it has no new extents.
func (rp *Repairer) proposeWritten(ctx context.Context, session uint64, op meta.Op) (err error) {
	if session == 0 {
		_, err = rp.opts.Propose(ctx, op)
	} else {
		_, err = rp.opts.ProposeInSession(ctx, session, op)
	}
	return err
}

// PointersTo returns a pointer to each plan.
func PointersTo(plans []CopyPlan) []*CopyPlan {
	pointers := make([]*CopyPlan, len(plans))
	for i := range plans {
		pointers[i] = &plans[i]
	}
	return pointers
}

// ForEachSized runs fn(0) to fn(n-1) concurrently and waits for all. It limits both the number of running calls and the
// sum of their sizes in bytes, so many small, latency-bound calls can run at once.
func ForEachSized(n int, size func(i int) int64, fn func(i int)) {
	done := make(chan int64) // receives the size of each finished copy
	running := 0
	bytes := int64(0)
	wait := func() {
		bytes -= <-done
		running--
	}

	for i := range n {
		itemBytes := size(i)
		for running == copiesMax || (running > 0 && bytes+itemBytes > copyBytesMax) {
			wait()
		}
		running++
		bytes += itemBytes
		go func() {
			fn(i)
			done <- itemBytes
		}()
	}

	for running > 0 {
		wait()
	}
}

// Without returns the peers in ids that are not in exclude.
func Without(ids, exclude []cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id cluster.PeerID) bool { return slices.Contains(exclude, id) })
}

// ForEach runs fn(0) to fn(n-1), at most parallelMax at a time, and waits for all.
func ForEach(n int, fn func(i int)) {
	slots := make(chan struct{}, parallelMax)
	var wg sync.WaitGroup
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			fn(i)
		})
	}
	wg.Wait()
}
