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
	var v verifiedCache
	whole := uniformPeers{Live: blockset.Of(0, 16)}
	rotten := uniformPeers{Live: whole.Live, Bad: blockset.Of(8, 2)}
	for i, c := range []struct {
		answer         uniformPeers
		peer           byte
		first, lacking uint32
	}{{whole, 1, 0, 0}, {rotten, 2, 0, 0}, {rotten, 2, 8, 2}, {whole, 2, 8, 0}, {uniformPeers{}, 3, 0, 8}} {
		s := blockstore.Span{First: c.first, Count: 8}
		got, err := v.missingBlocks(t.Context(), c.answer, cluster.PeerID{c.peer}, s, false)
		if err != nil || got.Len() != c.lacking {
			t.Errorf("step %d: %v, %v", i, got, err)
		}
	}
}

func TestVerifiedCacheIsBounded(t *testing.T) {
	var v verifiedCache
	large := make(blockset.Set, 0, verifiedBytes/runBytes/10)
	for i := range byte(100) {
		v.remember(replicaKey{extent: blockstore.ID{i}}, large)
	}
	if n := len(v.young) + len(v.old); n > 20 {
		t.Errorf("%d answers are kept", n)
	}
}
