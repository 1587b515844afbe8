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

// CopyPlan is the change of one record of a map. It is copied or written, synced, and committed in that order. Package
// rewrite uses the same steps.
type CopyPlan struct {
	meta.UnderReplicated
	PieceCount int // number of pieces of the extent in the file's map
	// Peers that must still delete parts of the extent, and would delete a new replica, too; and absent peers.
	PendingDeleters []cluster.PeerID
	unhelpfulPeers  []cluster.PeerID // if it is crowded: peers on which another replica or shard would not help
	NewExtents      []extent.Extent  // the extents that replace it in the map
	NewHolders      []cluster.PeerID // peers that got a replica and must sync it
	// Session in which Next was written as new extents; 0 if Next is the old extent with more replicas.
	Session            uint64
	Err                error
	hasDeadHolder      bool // it lacks a replica that a dead member has
	copiedReadableOnly bool // the new replica has only the readable blocks

	offsiteTarget   cluster.PeerID   // if set, the plan only gives this far peer its replica
	postponeOffsite bool             // it fails with errNeedsFarCopy rather than wait for the link to a far peer
	offsiteHolders  []cluster.PeerID // far peers that get the new extents too, if it is written anew

	lostExtents []extent.Extent // fill the gaps in Next, for the blocks that a stripe has lost
}

// BatchSize returns the number of plans in the next batch.
func BatchSize(plans []CopyPlan) (n int) {
	bytes := int64(0)
	for n < min(BatchExtents, len(plans)) && bytes < BatchBytes {
		bytes += plans[n].Extent.Span.Bytes()
		n++
	}
	return n
}

// FindDropping notes in the plans which of their extents a peer must still delete parts of.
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

// CoversExtent reports whether the record in the map covers the whole extent. Overwriting leaves pieces, and a copy of
// one piece would pass for the extent itself.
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
		if h.Peer.IsZero() { // the far copy of a shard: a replica could meet the shard itself on its new peer
			return false
		}
		all = all.Union(h.Blocks)
	}
	return span.First == 0 && all.Len() == span.Count && all.Covers(blockset.Run{End: span.Count})
}

func PeersOf(shared []meta.PeerBlocks) (ids []cluster.PeerID) {
	for _, h := range shared {
		ids = append(ids, h.Peer)
	}
	return ids
}

// PieceCountsByExtent counts the pieces of each extent in a part of a file's map. It is read once for all records in
// that part.
type PieceCountsByExtent struct {
	ino      meta.Ino
	off, end int64
	count    map[blockstore.ID]int
}

// pieceDistanceMax is the largest distance between two pieces of an extent that was written to one place. If an extent
// was gathered from a larger area, not all of its pieces are seen, and a copy of its first piece may pass for the whole
// extent. Other pieces for the same peer are then written as new extents.
const pieceDistanceMax = blockstore.MaxBlocks * blockstore.Size

// Count returns the number of pieces of the extent of s in the map. Call it in the order of the map.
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

// AddWritten notes the pieces that a session has written for the bytes from off on. The last one gets the tail.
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
		return // the map may already name the extent with its new replica; if not, the sweep finds it
	}
	for _, e := range p.NewExtents {
		rp.opts.Pool.DeleteLater(e.Span, e.Location.Peers...)
	}
}

// Sync syncs every peer that received a copy since restartMark, once. It returns the peers that have their copies
// on disk.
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

// CheckDrops takes n plans through the Gate, except those that have failed. nth returns a plan and its drop requests.
// Extents that were written for a plan are verified, too. A plan that is refused gets its Err, and is discarded.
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

// failUnsynced gives an Err to the plans with a new copy that may not be on disk, and discards them.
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

// commit proposes the change of p in an op of its own.
func (rp *Repairer) commit(ctx context.Context, p *CopyPlan) error {
	switch {
	case p.Ino == meta.Striped:
		return rp.commitShard(ctx, p)
	case p.copiedReadableOnly:
		return rp.Replace(ctx, p, meta.AddDamagedExtentReplica{ReplaceExtents: replacementOf(p)})
	}
	return rp.Replace(ctx, p, replacementOf(p))
}

// Replace proposes that p.Next replaces the old extents. If the session in which they were written has ended, they may
// have been swept, and no map may name them.
func (rp *Repairer) Replace(ctx context.Context, p *CopyPlan, op meta.Op) error {
	if err := ctx.Err(); err != nil { // the sweep would spare the extents for as long as this peer's session lasts
		rp.Discard(p)
		return err
	}

	err := rp.proposeWritten(ctx, p.Session, op)
	if isRefusal(err) {
		rp.Discard(p)
	}
	return err
}

// proposeWritten proposes an op that names extents which were written in a session, or only old ones if that is 0.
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

// ForEachSized is ForEach for work with known sizes in bytes. Many small copies run at once, because they mostly wait.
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

// Without returns the peers in ids that are not in known.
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
