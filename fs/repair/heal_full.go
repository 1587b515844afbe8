package repair

import (
	"context"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/extent"
)

// fullDuration is how long a store counts as full after it has refused healed blocks.
const fullDuration = 5 * time.Second

func (lrr *LocalReplicaRepairer) noteStoreFull() {
	now := lrr.now()
	lrr.mu.Lock()
	defer lrr.mu.Unlock()
	lrr.fullUntil = now.Add(fullDuration)
}

// isRebuildUseless reports whether e is a shard that the store would refuse, and that the indexes of other peers show
// to be readable. Otherwise each recount would fetch several times the size of an absent disk, and discard it.
func (lrr *LocalReplicaRepairer) isRebuildUseless(ctx context.Context, e extent.Extent) bool {
	now := lrr.now()
	lrr.mu.Lock()
	full := now.Before(lrr.fullUntil)
	lrr.mu.Unlock()
	if !full || !e.Location.IsStriped() || lrr.Elsewhere == nil {
		return false
	}

	needed := e.Location.Data
	for i := 0; i < len(e.Location.Peers) && needed > 0; i++ {
		e.Span.Extent = placement.ShardOf(e.Span.Extent, i)
		if lrr.Elsewhere(ctx, e) {
			needed--
		}
	}
	return needed == 0
}
