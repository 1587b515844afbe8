package repair

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// shardTargets records the receivers chosen for each stripe, so that shards rebuilt concurrently go to different peers.
// The zero value is ready.
type shardTargets struct {
	mu       sync.Mutex
	byStripe map[blockstore.ID][]cluster.PeerID
}

// pick calls fn to choose a receiver for a shard, and records the choice. fn gets the stripe's earlier receivers.
func (t *shardTargets) pick(
	stripe blockstore.ID, fn func(avoid []cluster.PeerID) (cluster.PeerID, error),
) (cluster.PeerID, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byStripe == nil {
		t.byStripe = map[blockstore.ID][]cluster.PeerID{}
	}
	id, err := fn(t.byStripe[stripe])
	if err == nil {
		t.byStripe[stripe] = append(t.byStripe[stripe], id)
	}
	return id, err
}

// MoveShard rebuilds a shard on another peer, for a holder that can neither read nor heal it. It is safe for concurrent
// use.
func (rp *Repairer) MoveShard(ctx context.Context, shard extent.Extent) error {
	plans := []CopyPlan{{UnderReplicated: meta.UnderReplicated{Ino: meta.Striped, Extent: shard}}}
	v, err := rp.opts.View()
	if err != nil {
		return err
	}
	for _, m := range rp.opts.Members().Peers {
		err = cmp.Or(err, FindPendingDeleters(v, m.ID, map[blockstore.ID][]*CopyPlan{shard.Span.Extent: {&plans[0]}}))
	}
	v.Close()
	if err != nil {
		return err
	}

	rp.RestoreBatch(ctx, plans)
	return plans[0].Err
}

// copyShard rebuilds a shard on a peer that holds no other shard of the stripe.
func (rp *Repairer) copyShard(ctx context.Context, p *CopyPlan, targets *shardTargets) error {
	e := p.Extent
	if err := rp.excludeUnhelpfulPeers(p); err != nil {
		return err
	}

	members := rp.targetMembers(p)
	shape := placement.Layout{Data: e.Location.Data, Parity: e.Location.Parity}
	otherPeers := Without(e.Location.Peers, e.Holders())
	to, err := targets.pick(placement.ShardOf(e.Span.Extent, 0), func(avoid []cluster.PeerID) (cluster.PeerID, error) {
		policy := rp.opts.PolicyFor(shape, slices.Concat(otherPeers, avoid))
		avoid = slices.Concat(avoid, e.Location.Peers, e.Location.Far, p.PendingDeleters, p.unhelpfulPeers)
		picked, _, err := policy.Pick(members, 1, e.Span.Count, avoid)
		if err != nil {
			return cluster.PeerID{}, err
		}
		return picked[0], nil
	})
	if err != nil {
		return err
	}

	if err := rp.rate.Wait(ctx, int64(e.Location.Data)*e.Span.Bytes()); err != nil {
		return err
	}

	// The owner has no session, so that the sweep deletes an uncommitted copy as soon as its stripe is gone.
	owner := blockstore.ExtentOwner{Ino: uint64(meta.Striped), Time: time.Now().UnixNano()}
	if err = rp.opts.Pool.Copy(ctx, e.Span, owner, e.Location, to); rp.mayBeDataLoss(e, err) {
		err = rp.copyReadableBlocks(ctx, p, to)
	}
	if err != nil {
		return err
	}

	p.NewHolders = []cluster.PeerID{to}
	return nil
}

// commitShard records the shard's new holder, which frees the old copy.
func (rp *Repairer) commitShard(ctx context.Context, p *CopyPlan) error {
	_, err := rp.opts.Propose(ctx, meta.MoveShard{
		Shard: p.Extent.Span.Extent,
		From:  p.Extent.Holders()[0],
		To:    p.NewHolders[0],
	})
	return err
}
