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

// PeerStores gives ReplicaDropSafetyCheck access to the stores of all peers.
type PeerStores interface {
	// IntactBlocks asks a peer to read an extent from disk, and returns the blocks with valid checksums.
	IntactBlocks(ctx context.Context, p cluster.PeerID, id blockstore.ID) (blockset.Set, error)
	// IntactBlocksOfMany is the batched form of IntactBlocks. It omits extents that the peer could not examine.
	IntactBlocksOfMany(context.Context, cluster.PeerID, []blockstore.ID) (map[blockstore.ID]blockset.Set, error)
	// SuspectAt asks a peer to heal its copy.
	SuspectAt(p cluster.PeerID, id blockstore.ID)
	// CheckAllDisks returns an error if any disk of the peer is offline, in which case missing blocks may return.
	CheckAllDisks(ctx context.Context, p cluster.PeerID) error
	// Adopt asks a peer to store the readable blocks of a damaged piece; see LocalReplicaRepairer.Adopt.
	Adopt(ctx context.Context, p cluster.PeerID, k meta.InodeExtentPair) error
}

// ReplicaDropSafetyCheck decides whether replicas can be dropped, by having the remaining ones read and synced.
// Metadata alone is not enough, because bit rot goes unnoticed until the data is read. It is safe for concurrent use.
type ReplicaDropSafetyCheck struct {
	Stores  PeerStores
	Pool    BlockDataPlane
	Members func() cluster.View
	// IndexedBlocks returns the blocks of an extent that a peer's index lists, or none if the peer does not respond. It
	// may be nil.
	IndexedBlocks func(context.Context, cluster.PeerID, blockstore.ID) blockset.Set
	// ConfirmLossAfter is the minimum time between the two checks that must find a block bad on all holders before it
	// counts as lost. An unplugged disk looks corrupt until its peer notices the failure.
	ConfirmLossAfter time.Duration

	mu     sync.Mutex
	losses suspectedLosses
}

// DropRequest asks whether some replicas of a piece or shard can be dropped.
type DropRequest struct {
	Extent extent.Extent
	Drop   []cluster.PeerID // holders that would lose their replica
	Keep   []cluster.PeerID // for a shard: its new holder, or the holders of the stripe's other shards
	Err    error            // nil if the drop is safe; fault.Busy if a kept replica needs healing first
}

// NewDropRequest returns a request to drop all replicas of e except those on the given peers.
func NewDropRequest(e extent.Extent, stay ...cluster.PeerID) *DropRequest {
	return &DropRequest{Extent: e, Drop: Without(e.Holders(), stay), Keep: stay}
}

// AvailablePeers returns the peers in ids that can serve requests now.
func AvailablePeers(members cluster.View, ids []cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id cluster.PeerID) bool {
		p := members.Find(id)
		return p == nil || !p.Available()
	})
}

// extentHeldBy returns the extent that peer p stores for r: r.Extent itself, or p's shard of the same stripe.
func (r *DropRequest) extentHeldBy(p cluster.PeerID) extent.Extent {
	e := r.Extent
	if i := slices.Index(e.Location.Peers, p); i >= 0 && e.Location.IsStriped() {
		e.Span.Extent = placement.ShardOf(e.Span.Extent, i)
	}
	return e
}

// bytesRead returns the bytes that each holder must read to verify r. Holders always read the whole extent.
func (r *DropRequest) bytesRead() int64 {
	return int64(max(r.Extent.Span.Count, r.Extent.Location.Blocks)) * blockstore.Size
}

// hasEnoughRemaining reports whether the peers in r.Keep suffice to read the data, provided that it is intact.
func (r *DropRequest) hasEnoughRemaining() bool {
	same := func(p cluster.PeerID) bool { return r.extentHeldBy(p).Span == r.Extent.Span }
	return slices.ContainsFunc(r.Keep, same) || len(r.Keep) >= max(1, int(r.Extent.Location.Data))
}

// Check has the remaining holders verify and sync their replicas, and sets Err of each request. A request passes if
// every remaining holder has all blocks, except those that are already lost on all holders. Peers with a bad replica
// are told to heal it, which they can do from the replicas that were to be dropped.
func (d *ReplicaDropSafetyCheck) Check(ctx context.Context, list ...*DropRequest) {
	restartMark := d.Pool.RestartMark()
	round := dropCheckRound{ReplicaDropSafetyCheck: d}
	round.prefetchSmallExtents(ctx, list)
	size := func(i int) int64 { return list[i].bytesRead() }
	ForEachSized(len(list), size, func(i int) { list[i].Err = round.checkRequest(ctx, list[i]) })

	// The verified replicas must also be durable before others are dropped.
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

// dropCheckRound caches the peers' answers during one call of Check.
type dropCheckRound struct {
	*ReplicaDropSafetyCheck
	batchAnswers sync.Map // results of IntactBlocksOfMany, by peer
	answers      sync.Map // results of IntactBlocks, by peer and extent; many pieces can share an extent
	peerErrors   sync.Map // errors of failed peers, which are not asked again
}

// smallExtentBytes is the size up to which the round trip costs more than the read, so requests are batched. Larger
// extents get one request each, which lets a peer's disks work in parallel.
const smallExtentBytes = 64 << 10

// prefetchSmallExtents verifies all small extents with one batched call per remaining holder.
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
				_ = c.markPeerFailed(p, err) // badBlocks reports the error
			} else {
				c.batchAnswers.Store(p, good)
			}
		})
	}
	wg.Wait()
}

// markPeerFailed excludes a peer from the rest of the round, and returns the error for its replicas.
func (c *dropCheckRound) markPeerFailed(p cluster.PeerID, cause error) error {
	err := fault.New("verify", fault.Unreachable, "%s cannot verify its copies: %v", c.peerName(p), fault.Text(cause))
	c.peerErrors.Store(p, err)
	return err
}

// intactBlocks calls PeerStores.IntactBlocks at most once per peer and extent, and caches the result.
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

// badBlocks returns the blocks of e that peer p cannot read. If there are any, it asks p to heal them.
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

	var bad blockset.Set // blocks that are bad in at least one kept replica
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
	if len(r.Drop) == 0 { // a new extent must be intact, because its source was readable
		return badCopyErr
	}

	// Blocks that are already lost everywhere must not block the drop forever.
	lost, err := c.isBadEverywhere(ctx, r, bad)
	if c.confirmLoss(r.Extent.Span, bad, lost) {
		return nil
	}
	return cmp.Or(err, badCopyErr)
}

// isBadEverywhere reports whether none of the bad blocks can be recovered, even by combining all holders of r.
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
	// A shard may still be rebuilt, and an encrypted run assembled from replicas with different bad blocks.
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

// confirmLoss records whether the bad blocks of a span appear to be lost. It returns true once they have appeared so
// for ConfirmLossAfter.
func (d *ReplicaDropSafetyCheck) confirmLoss(s blockstore.Span, bad blockset.Set, lost bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !lost {
		d.losses.forget(s)
		return false
	}
	return d.losses.confirm(s, bad.Len(), d.ConfirmLossAfter)
}

// dropBatchSize returns how many of the leading requests fit into one call of Check.
func dropBatchSize(list []*DropRequest) (n int) {
	for bytes := int64(0); n < min(BatchExtents, len(list)) && bytes < BatchBytes; n++ {
		bytes += list[n].Extent.Span.Bytes()
	}
	return n
}
