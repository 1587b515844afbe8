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

// errNoShardSpace is the error of a stripe that needs room on a full peer, and frees too little there. Others may do better.
var errNoShardSpace = fault.New("convert", fault.NoSpace, "too few peers have room for a shard")

// IsNewStripeShard reports whether an extent with this note is a shard of a new stripe. Copies of shards have no session.
func IsNewStripeShard(n blockstore.ExtentOwner) bool {
	return meta.Ino(n.Ino) == meta.Striped && n.Session != 0
}

// checkStripeSpace checks that there are peers for the shards of a stripe. It returns those that may take one although they are
// full, because they then lose replicas of at least that size.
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
		_, err := striping.PickPeers(rw.repairOpts.Pick(layout, nil), placement.AssumeRoomOn(members, peers), layout,
			shardBlocks)
		return err
	}

	// If there are too few peers even with room on all, that is the error. Otherwise another stripe may fit.
	if err = fits(peersGainingSpace); errors.Is(err, fault.NoSpace) {
		err = cmp.Or[error](fits(allPeers), errNoShardSpace)
	}
	return peersGainingSpace, err
}

// spaceRetries is how often a conversion that has freed replicas tries again in vain. Later it waits for the next walk.
const spaceRetries = 7

// spaceBackoff lets a conversion wait for the room that it has freed. The peers must first delete the replicas, compact
// their stores, and report that.
type spaceBackoff struct{ triesLeft int }

// awaitRetry takes the result of an attempt. If another one may find more room, it pauses and returns true.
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
