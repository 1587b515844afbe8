package rewrite

import (
	"cmp"
	"context"
	"errors"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/striping"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// errNoShardSpace means that a stripe needs space on a full peer, and would free too little there. Other stripes may
// still fit.
var errNoShardSpace = fault.New("convert", fault.NoSpace, "too few peers have space for a shard")

// IsNewStripeShard reports whether an extent with this owner is a shard of a new stripe, which frees replicas once it
// is committed. Shards that repair or rebalancing copies have no session.
func IsNewStripeShard(n blockstore.ExtentOwner) bool {
	return meta.Ino(n.Ino) == meta.Striped && n.Session != 0
}

// checkStripeSpace checks that enough peers can take the shards of a stripe. It returns the peers on which the stripe
// frees at least the size of a shard. These may take a shard even if they are full.
func (rw *Rewriter) checkStripeSpace(
	pending striping.PendingStripe[meta.ExtentNeedingRelayout],
) (peersGainingSpace []cluster.PeerID, err error) {
	layout := pending.Layout
	members := rw.repairOpts.Members()
	shardBlocks := striping.ShardBlocks(pending.Blocks, layout)
	freedBlocks := map[cluster.PeerID]uint32{}
	for i, piece := range pending.Pieces {
		if e := piece.Extent; !e.Location.IsStriped() && (i == 0 || e.Span != pending.Pieces[i-1].Extent.Span) {
			for _, id := range e.Location.Peers {
				freedBlocks[id] += e.Span.Count
			}
		}
	}

	var allPeers []cluster.PeerID
	for _, p := range members.Peers {
		allPeers = append(allPeers, p.ID)
		if freedBlocks[p.ID] >= shardBlocks {
			peersGainingSpace = append(peersGainingSpace, p.ID)
		}
	}

	fits := func(peers []cluster.PeerID) error {
		policy := rw.repairOpts.PolicyFor(layout, nil)
		_, err := striping.PickPeers(policy, placement.AssumeRoomOn(members, peers), layout,
			shardBlocks)
		return err
	}

	// If the stripe would not fit even with space on all peers, report that error. Otherwise another stripe may fit.
	if err = fits(peersGainingSpace); errors.Is(err, fault.NoSpace) {
		err = cmp.Or[error](fits(allPeers), errNoShardSpace)
	}
	return peersGainingSpace, err
}

// spaceRetries limits the consecutive retries without progress. After that, the conversion waits for the next walk.
const spaceRetries = 7

// spaceBackoff lets a conversion wait for the space that it has freed. That space is usable only after the peers have
// deleted the replicas, compacted their stores, and reported their new usage.
type spaceBackoff struct{ triesLeft int }

// awaitRetry pauses and returns true if an attempt ran out of space, and a retry may find more.
func (r *spaceBackoff) awaitRetry(ctx context.Context, result ConvertResult, err error) bool {
	if result.Stripes > 0 {
		r.triesLeft = spaceRetries
	}
	if r.triesLeft == 0 || !errors.Is(err, fault.NoSpace) {
		return false
	}
	pause := convertRetryPause << (spaceRetries - r.triesLeft)
	r.triesLeft--
	return clock.Sleep(ctx, pause)
}
