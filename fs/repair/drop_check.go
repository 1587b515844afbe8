package repair

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// PeerStores are the peers' stores, as a Gate uses them.
type PeerStores interface {
	// IntactBlocks makes a peer read an extent from its disk, and returns the good blocks.
	IntactBlocks(ctx context.Context, p cluster.PeerID, id blockstore.ID) (blockset.Set, error)
	// IntactBlocksOfMany is IntactBlocks with few requests. It leaves out the extents that the peer could not examine.
	IntactBlocksOfMany(context.Context, cluster.PeerID, []blockstore.ID) (map[blockstore.ID]blockset.Set, error)
	// SuspectAt asks a peer to heal its copy.
	SuspectAt(p cluster.PeerID, id blockstore.ID)
	// CheckAllDisks returns an error unless all disks of a peer work. Otherwise its missing blocks may come back.
	CheckAllDisks(ctx context.Context, p cluster.PeerID) error
	// Adopt makes a peer run LocalReplicaRepairer.Adopt.
	Adopt(ctx context.Context, p cluster.PeerID, k meta.InodeExtentPair) error
}

// ReplicaDropSafetyCheck decides whether copies may be given up. The maps cannot tell that, because rot is unknown
// until it is read. It is safe for concurrent use.
type ReplicaDropSafetyCheck struct {
	Stores  PeerStores
	Pool    BlockDataPlane
	Members func() cluster.View
	// Indexed returns the blocks of an extent in a peer's index, or none if it does not answer. It may be nil.
	IndexedBlocks func(context.Context, cluster.PeerID, blockstore.ID) blockset.Set
	// Confirm is the least time between two findings that a block is bad everywhere, before they are believed. A disk
	// that has just been unplugged seems rotten until its peer has noticed the failure.
	ConfirmLossAfter time.Duration

	mu     sync.Mutex
	losses suspectedLosses
}

// DropRequest is the wish to give up some copies of a piece or a shard.
type DropRequest struct {
	Extent extent.Extent
	Drop   []cluster.PeerID
	Keep   []cluster.PeerID // of a shard: a peer with the same shard, or else peers with other shards of its stripe
	Err    error            // why the copies must be kept; fault.Busy if a remaining copy is bad, and can be healed
}

// NewDropRequest returns the request to drop all holders of e but those that stay.
func NewDropRequest(e extent.Extent, stay ...cluster.PeerID) *DropRequest {
	return &DropRequest{Extent: e, Drop: Without(e.Holders(), stay), Keep: stay}
}

// AvailablePeers returns those of the peers that can be asked now, and do not leave.
func AvailablePeers(members cluster.View, ids []cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id cluster.PeerID) bool {
		p := members.Find(id)
		return p == nil || !p.Available()
	})
}

// extentHeldBy returns what a peer holds for r: the extent itself, or another shard of its stripe.
func (r *DropRequest) extentHeldBy(p cluster.PeerID) extent.Extent {
	e := r.Extent
	if i := slices.Index(e.Location.Peers, p); i >= 0 && e.Location.IsStriped() {
		e.Span.Extent = placement.ShardOf(e.Span.Extent, i)
	}
	return e
}

// bytesRead returns how much each holder reads for r, which is the whole extent.
func (r *DropRequest) bytesRead() int64 {
	return int64(max(r.Extent.Span.Count, r.Extent.Location.Blocks)) * blockstore.Size
}

// hasEnoughRemaining reports whether the data can be read from the peers that stay, if their copies are good.
func (r *DropRequest) hasEnoughRemaining() bool {
	same := func(p cluster.PeerID) bool { return r.extentHeldBy(p).Span == r.Extent.Span }
	return slices.ContainsFunc(r.Keep, same) || len(r.Keep) >= max(1, int(r.Extent.Location.Data))
}

// Check makes the holders that stay verify and sync their copies, and sets Err of each request. It is nil if each of
// them has all blocks, apart from those that are bad everywhere. Bad copies are reported to their peers, which heal
// them from the copies that are to go, or report the damage.
func (d *ReplicaDropSafetyCheck) Check(ctx context.Context, list ...*DropRequest) {
	restartMark := d.Pool.RestartMark()
	round := dropCheckRound{ReplicaDropSafetyCheck: d}
	round.prefetchSmallExtents(ctx, list)
	size := func(i int) int64 { return list[i].bytesRead() }
	ForEachSized(len(list), size, func(i int) { list[i].Err = round.checkRequest(ctx, list[i]) })

	// The verified copies must also be on disk before others are given up.
	var peers []cluster.PeerID
	for _, r := range list {
		if r.Err == nil {
			peers = append(peers, Without(r.Keep, peers)...)
		}
	}

	for i, err := range d.Pool.SyncEach(ctx, peers) {
		// A peer that has restarted since the verification may have lost unsynced copies.
		if err == nil && !d.Pool.RestartedSince(peers[i], restartMark) {
			continue
		}
		err = fault.New("verify", fault.Unreachable, "%s could not sync its copies", d.peerName(peers[i]))
		for _, r := range list {
			if r.Err == nil && slices.Contains(r.Keep, peers[i]) {
				r.Err = err
			}
		}
	}
}

func (d *ReplicaDropSafetyCheck) peerName(id cluster.PeerID) string {
	members := d.Members()
	if p := members.Find(id); p != nil && p.Name != "" {
		return p.Name
	}
	return id.Short()
}

// dropCheckRound is one call of Check.
type dropCheckRound struct {
	*ReplicaDropSafetyCheck
	batchAnswers sync.Map // the result of IntactBlocksOfMany, by peer
	answers      sync.Map // by peer and extent: many pieces may be in one extent, which is read once
	peerErrors   sync.Map // the errors of peers that are not asked again
}

// smallExtentBytes is the size up to which a request costs more than the read. Larger extents get a request each, so
// that several disks of a peer work at once.
const smallExtentBytes = 64 << 10

// askAboutSmallExtents asks each remaining holder about all its small extents at once.
func (c *dropCheckRound) prefetchSmallExtents(ctx context.Context, list []*DropRequest) {
	type replica struct {
		peer cluster.PeerID
		id   blockstore.ID
	}
	listed := map[replica]bool{}
	idsByPeer := map[cluster.PeerID][]blockstore.ID{}
	for _, r := range list {
		if r.bytesRead() > smallExtentBytes || !r.hasEnoughRemaining() {
			continue
		}
		for _, p := range r.Keep {
			if id := r.extentHeldBy(p).Span.Extent; !listed[replica{p, id}] {
				listed[replica{p, id}] = true
				idsByPeer[p] = append(idsByPeer[p], id)
			}
		}
	}

	var wg sync.WaitGroup
	for p, ids := range idsByPeer {
		wg.Go(func() {
			if good, err := c.Stores.IntactBlocksOfMany(ctx, p, ids); err != nil {
				_ = c.markPeerFailed(p, err) // badBlocks returns it
			} else {
				c.batchAnswers.Store(p, good)
			}
		})
	}
	wg.Wait()
}

// giveUpPeer notes that a peer is not asked again, and returns the error for its copies.
func (c *dropCheckRound) markPeerFailed(p cluster.PeerID, cause error) error {
	err := fault.New("verify", fault.Unreachable, "%s cannot verify its copies: %v", c.peerName(p), fault.Text(cause))
	c.peerErrors.Store(p, err)
	return err
}

// intactBlocks is PeerStores.IntactBlocks, which it calls at most once for each peer and extent.
func (c *dropCheckRound) intactBlocks(ctx context.Context, p cluster.PeerID, id blockstore.ID) (blockset.Set, error) {
	if batch, asked := c.batchAnswers.Load(p); asked {
		if good, answered := batch.(map[blockstore.ID]blockset.Set)[id]; answered {
			return good, nil
		}
	}

	type answer struct {
		ready chan struct{}
		good  blockset.Set
		err   error
	}
	entry, asked := c.answers.LoadOrStore([2]any{p, id}, &answer{ready: make(chan struct{})})
	a := entry.(*answer)
	if !asked {
		a.good, a.err = c.Stores.IntactBlocks(ctx, p, id)
		close(a.ready)
	}
	<-a.ready
	return a.good, a.err
}

// badBlocks returns the blocks of e that a peer cannot read, and reports them to it.
func (c *dropCheckRound) badBlocks(ctx context.Context, p cluster.PeerID, e extent.Extent) (blockset.Set, error) {
	if err, failed := c.peerErrors.Load(p); failed {
		return nil, err.(error)
	}

	id := e.Span.Extent
	good, err := c.intactBlocks(ctx, p, id)
	if err != nil {
		return nil, c.markPeerFailed(p, err)
	}
	bad := blocksOf(e).Minus(good)
	if len(bad) > 0 {
		c.Stores.SuspectAt(p, id)
	}
	return bad, nil
}

func (c *dropCheckRound) checkRequest(ctx context.Context, r *DropRequest) error {
	if !r.hasEnoughRemaining() {
		return fault.New("verify", fault.Unreachable, "some data is on no other peer that is present")
	}

	var bad blockset.Set // in some remaining copy
	var badCopyErr error
	for _, p := range r.Keep {
		peerBadBlocks, err := c.badBlocks(ctx, p, r.extentHeldBy(p))
		if err != nil {
			return err
		}
		if len(peerBadBlocks) > 0 {
			bad = bad.Union(peerBadBlocks)
			badCopyErr = fault.New("verify", fault.Busy, "%s has a bad copy", c.peerName(p))
		}
	}

	if badCopyErr == nil {
		c.confirmLoss(r.Extent.Span, nil, false)
		return nil
	}
	if len(r.Drop) == 0 { // new extents replace others that could be read
		return badCopyErr
	}

	// Blocks that no copy has are lost anyway, so they must not keep the other copies for ever.
	lost, err := c.isBadEverywhere(ctx, r, bad)
	if c.confirmLoss(r.Extent.Span, bad, lost) {
		return nil
	}
	return cmp.Or(err, badCopyErr)
}

// isBadEverywhere reports whether the copies of r, even together, yield none of the given blocks.
func (c *dropCheckRound) isBadEverywhere(ctx context.Context, r *DropRequest, bad blockset.Set) (bool, error) {
	members := c.Members()
	e, _ := withoutRemoved(r.Extent, members)
	peers := slices.DeleteFunc(slices.Concat(r.Drop, r.Keep),
		func(p cluster.PeerID) bool { return members.Find(p) == nil })
	for _, p := range peers {
		if peerBad, err := c.badBlocks(ctx, p, r.extentHeldBy(p)); err != nil || len(bad.Minus(peerBad)) > 0 {
			return false, err
		}
	}

	if !e.Location.IsStriped() {
		e.Location.Peers = peers
	}
	// A shard may be rebuilt, and a sealed run may be put together from copies that have different bad blocks.
	for _, run := range blocksToFetch(bad, e) {
		var fetched fetchedBlocks
		_, err := fetchRun(ctx, c.Pool.ReadStored, e.Span.Extent, e.Location, e.Location, run, &fetched)
		if err != nil || len(fetched.blocks) > 0 {
			return false, err
		}
	}

	err := c.checkAllDisks(ctx, peers)
	return err == nil, err
}

func (d *ReplicaDropSafetyCheck) checkAllDisks(ctx context.Context, peers []cluster.PeerID) error {
	for _, p := range peers {
		if err := d.Stores.CheckAllDisks(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// confirmLoss records whether the bad blocks of a span seem lost, and reports whether they have seemed so for Confirm.
func (d *ReplicaDropSafetyCheck) confirmLoss(s blockstore.Span, bad blockset.Set, lost bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !lost {
		d.losses.forget(s)
		return false
	}
	return d.losses.confirm(s, bad.Len(), d.ConfirmLossAfter)
}

// dropBatchSize returns the number of requests for the next call of Check.
func dropBatchSize(list []*DropRequest) (n int) {
	for bytes := int64(0); n < min(BatchExtents, len(list)) && bytes < BatchBytes; n++ {
		bytes += list[n].Extent.Span.Bytes()
	}
	return n
}
