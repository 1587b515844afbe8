package repair

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster/job"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Data that has reached an off-site peer must stay there. Any job that replaces extents therefore copies the new ones
// off-site before it commits (OffsiteHolders, CopyOffsite). These copies share the peer's rate limit with
// offsiteCopiesJob.

var errNeedsOffsiteCopy = fault.New("raise", fault.Busy, "it must be sent to an off-site peer again")

// offsiteThrottle limits the traffic to one off-site peer.
type offsiteThrottle struct {
	rate job.RateLimiter
	// Bytes in flight are bounded too, so that no queue builds up on a link that is slower than the rate.
	inFlightBytesMax int64
	inFlightBytes    *semaphore.Weighted
}

// offsiteThrottles holds one throttle per off-site peer. The zero value is ready, and safe for concurrent use.
type offsiteThrottles struct {
	mu     sync.Mutex
	byPeer map[cluster.PeerID]*offsiteThrottle
}

func (f *offsiteThrottles) throttleFor(p *cluster.Peer) *offsiteThrottle {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byPeer == nil {
		f.byPeer = map[cluster.PeerID]*offsiteThrottle{}
	}
	if l := f.byPeer[p.ID]; l == nil || l.rate.Limit != p.CopyLater {
		window := p.CopyLater / 4
		f.byPeer[p.ID] = &offsiteThrottle{
			rate:             job.RateLimiter{Limit: p.CopyLater},
			inFlightBytesMax: window,
			inFlightBytes:    semaphore.NewWeighted(window),
		}
	}
	return f.byPeer[p.ID]
}

// sendOffsite copies a whole extent to an off-site peer, within that peer's rate limit.
func (rp *Repairer) sendOffsite(ctx context.Context, request pool.CopyRequest, to cluster.PeerID) error {
	members := rp.opts.Members()
	p := members.Find(to)
	if !placement.CanTake(p, request.Span.Count) {
		return offlineOrFullError(to)
	}

	throttle := rp.offsiteThrottles.throttleFor(p)
	weight := min(request.Span.Bytes(), throttle.inFlightBytesMax)
	if err := throttle.inFlightBytes.Acquire(ctx, weight); err != nil {
		return err
	}
	defer throttle.inFlightBytes.Release(weight)
	if err := throttle.rate.Wait(ctx, request.Span.Bytes()); err != nil {
		return err
	}
	return rp.opts.Pool.Copy(ctx, request.Span, request.Note, request.From, to)
}

func offlineOrFullError(id cluster.PeerID) error {
	return fault.New("far copy", fault.Unreachable, "%s is offline or full", id.Short())
}

// checkOffsiteSpace returns an error if any of the peers is offline or lacks space for that many blocks.
func (rp *Repairer) checkOffsiteSpace(offsite []cluster.PeerID, blocks uint32) error {
	for _, id := range offsite {
		if members := rp.opts.Members(); !placement.CanTake(members.Find(id), blocks) {
			return offlineOrFullError(id)
		}
	}
	return nil
}

// OffsiteHolders returns the off-site peers that need the extents replacing old. It fails if one of them is offline or
// full.
func (rp *Repairer) OffsiteHolders(layout placement.Layout, old extent.Map) ([]cluster.PeerID, error) {
	var holders []cluster.PeerID
	for _, e := range old {
		holders = append(append(holders, e.Location.Peers...), e.Location.Far...)
	}
	offsite := placement.RedundancyCheckerFor(rp.opts.Members()).FarAmong(layout.Goal(), holders)
	return offsite, rp.checkOffsiteSpace(offsite, uint32(old.Bytes()/blockstore.Size))
}

// CopyOffsite copies newly written extents to off-site peers, syncs them, and adds those peers to the extents'
// locations. On failure it deletes the extents from all peers.
func (rp *Repairer) CopyOffsite(
	ctx context.Context, pieces []pool.WrittenExtent, owner blockstore.ExtentOwner, offsite []cluster.PeerID,
) error {
	if len(offsite) == 0 {
		return nil
	}
	restartMark := rp.opts.Pool.RestartMark()
	errs := make([]error, len(pieces))
	ForEachSized(len(pieces), func(i int) int64 { return pieces[i].Span.Bytes() }, func(i int) {
		piece := &pieces[i]
		request := pool.CopyRequest{Span: piece.Span, Note: owner, From: piece.Location}
		request.Note.Off += piece.Off
		for _, id := range Without(offsite, piece.Location.Peers) {
			errs[i] = errors.Join(errs[i], rp.sendOffsite(ctx, request, id))
			piece.Location.Peers = append(slices.Clip(piece.Location.Peers), id)
		}
	})

	err := errors.Join(append(errs, rp.syncOffsite(ctx, offsite, restartMark))...)
	if err != nil {
		for _, piece := range pieces {
			rp.opts.Pool.DeleteLater(piece.Span, piece.Location.Peers...)
		}
	}
	return err
}

// copyOffsiteReplica creates the replica of p on the off-site peer p.offsiteTarget.
func (rp *Repairer) copyOffsiteReplica(
	ctx context.Context, p *CopyPlan, owner blockstore.ExtentOwner, file meta.Inode, shared []meta.PeerBlocks,
) error {
	e := p.Extent
	switch i := slices.Index(PeersOf(shared), p.offsiteTarget); {
	case i >= 0 && len(blocksOf(e).Minus(shared[i].Blocks)) == 0: // already stored there for another file
	case i >= 0 || !p.CoversExtent(shared):
		return rp.rewritePiece(ctx, p, owner, file)
	case slices.Contains(p.PendingDeleters, p.offsiteTarget):
		return fault.New("far copy", fault.Busy, "%s must first delete an earlier copy", p.offsiteTarget.Short())
	default:
		err := rp.sendOffsite(ctx, pool.CopyRequest{Span: e.Span, Note: owner, From: e.Location}, p.offsiteTarget)
		if errors.Is(err, fault.Exist) { // see copyReplicas
			return rp.rewritePiece(ctx, p, owner, file)
		} else if err != nil {
			return err
		}
	}
	p.NewHolders = []cluster.PeerID{p.offsiteTarget}
	rp.addHoldersToRecord(p)
	return nil
}

// OffsiteStripeHolders returns the off-site peers that need the stripe replacing the pieces. It fails if one of them is
// offline or full.
func (rp *Repairer) OffsiteStripeHolders(
	layout placement.Layout, pieces []meta.ExtentNeedingRelayout,
) ([]cluster.PeerID, error) {
	var old extent.Map
	for _, u := range pieces {
		old = append(old, u.Extent)
	}
	return rp.OffsiteHolders(layout, old)
}

// CopyStripeOffsite copies the data shards of a stripe to off-site peers, and syncs them.
func (rp *Repairer) CopyStripeOffsite(
	ctx context.Context, s *meta.Stripe, owner blockstore.ExtentOwner, offsite ...cluster.PeerID,
) error {
	restartMark := rp.opts.Pool.RestartMark()
	for _, id := range offsite {
		for i := range int(s.Data) {
			e := s.Shard(i)
			request := pool.CopyRequest{Span: e.Span, Note: owner, From: e.Location}
			if err := rp.sendOffsite(ctx, request, id); err != nil {
				return err
			}
		}
	}
	return rp.syncOffsite(ctx, offsite, restartMark)
}

func (rp *Repairer) syncOffsite(ctx context.Context, offsite []cluster.PeerID, restartMark uint64) error {
	for id, synced := range rp.Sync(ctx, []CopyPlan{{NewHolders: offsite}}, restartMark) {
		if !synced {
			return fault.New("far copy", fault.Unreachable, "%s could not sync it", id.Short())
		}
	}
	return nil
}

// copyStripe copies an existing stripe to an off-site peer, and commits the copy.
func (rp *Repairer) copyStripe(ctx context.Context, id blockstore.ID, to cluster.PeerID) error {
	v, err := rp.opts.View()
	if err != nil {
		return err
	}
	s, found, err := v.Stripe(id)
	p := new(CopyPlan)
	shards := map[blockstore.ID][]*CopyPlan{}
	for i := range int(s.Data) {
		shards[placement.ShardOf(id, i)] = []*CopyPlan{p}
	}
	err = errors.Join(err, FindPendingDeleters(v, to, shards))
	v.Close()
	if err != nil || !found {
		return err
	}

	if len(p.PendingDeleters) > 0 || slices.Contains(s.Peers, to) {
		return fault.New("far copy", fault.Busy, "%s must first give up its shard", to.Short())
	}
	owner := blockstore.ExtentOwner{Ino: uint64(meta.Striped), Time: time.Now().UnixNano()} // see copyShard
	if err = rp.CopyStripeOffsite(ctx, &s, owner, to); err == nil {
		_, err = rp.opts.Propose(ctx, meta.AddFarShards{Stripe: id, Peer: to})
	}
	return err
}
