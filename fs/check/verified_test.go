package check

import (
	"context"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
)

// uniformPeers give the same answer about every extent.
type uniformPeers upkeep.ExamineReply

func (u uniformPeers) ExamineAt(
	context.Context, cluster.PeerID, upkeep.ExtentHealthRequest,
) (*upkeep.ExamineReply, error) {
	return new(upkeep.ExamineReply(u)), nil
}

func TestVerifiedCacheIsPerPeerAndRechecksDamage(t *testing.T) {
	var cache verifiedCache
	intact := uniformPeers{Live: blockset.Of(0, 16)}
	damaged := uniformPeers{Live: intact.Live, Bad: blockset.Of(8, 2)}
	for i, step := range []struct {
		answer             uniformPeers
		peer               byte
		first, wantMissing uint32
	}{{intact, 1, 0, 0}, {damaged, 2, 0, 0}, {damaged, 2, 8, 2}, {intact, 2, 8, 0}, {uniformPeers{}, 3, 0, 8}} {
		span := blockstore.Span{First: step.first, Count: 8}
		got, err := cache.missingBlocks(t.Context(), step.answer, cluster.PeerID{step.peer}, span, false)
		if err != nil || got.Len() != step.wantMissing {
			t.Errorf("step %d: %v, %v", i, got, err)
		}
	}
}

func TestVerifiedCacheIsBounded(t *testing.T) {
	var cache verifiedCache
	largeSet := make(blockset.Set, 0, verifiedBytes/runBytes/10)
	for i := range byte(100) {
		cache.remember(replicaKey{extent: blockstore.ID{i}}, largeSet)
	}
	if n := len(cache.young) + len(cache.old); n > 20 {
		t.Errorf("%d answers are kept", n)
	}
}
