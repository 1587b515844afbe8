package repair

import (
	"context"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/extent"
)

// fullDuration is how long the store is assumed to be full after it rejects healed blocks.
const fullDuration = 5 * time.Second

func (rep *LocalReplicaRepairer) noteStoreFull() {
	now := rep.now()
	rep.mu.Lock()
	defer rep.mu.Unlock()
	rep.fullUntil = now.Add(fullDuration)
}

// isRebuildUseless reports whether e is a shard that the full store would reject, and whose stripe is still readable
// according to the other peers' indexes. Without this check, each recount would fetch and discard several times the
// contents of an offline disk.
func (rep *LocalReplicaRepairer) isRebuildUseless(ctx context.Context, e extent.Extent) bool {
	now := rep.now()
	rep.mu.Lock()
	full := now.Before(rep.fullUntil)
	rep.mu.Unlock()
	if !full || !e.Location.IsStriped() || rep.ExistsElsewhere == nil {
		return false
	}

	needed := e.Location.Data
	for i := 0; i < len(e.Location.Peers) && needed > 0; i++ {
		e.Span.Extent = placement.ShardOf(e.Span.Extent, i)
		if rep.ExistsElsewhere(ctx, e) {
			needed--
		}
	}
	return needed == 0
}
