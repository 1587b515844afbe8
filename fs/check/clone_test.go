package check

import (
	"slices"
	"testing"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

func TestCloneMustMatchAFreshCopy(t *testing.T) {
	replicas := placement.ExtentLocation{Data: 1}
	stripe := placement.ExtentLocation{Data: 2, Parity: 1}
	for _, tc := range []struct {
		name               string
		location           placement.ExtentLocation
		copies             uint8
		holders, deadPeers []cluster.PeerID
		want               bool
	}{
		{"all is well", replicas, 2, peerIDs(1, 3), nil, true},
		{"a replica is missing", replicas, 2, peerIDs(1), nil, false},
		{"both are in one zone", replicas, 2, peerIDs(1, 2), nil, false},
		{"another member would stand in for a holder", replicas, 2, peerIDs(1, 3), peerIDs(3), false},
		{"no other member answers", replicas, 2, peerIDs(1, 3), peerIDs(2, 3), true},
		{"no holder answers", replicas, 2, peerIDs(1, 3), peerIDs(1, 3), false},
		{"nobody answers", replicas, 2, peerIDs(1, 3), peerIDs(1, 2, 3), false},
		{"the members are too few", replicas, 5, peerIDs(1, 2, 3), nil, true},
		{"a whole stripe", stripe, 2, peerIDs(1, 2, 3), nil, true},
		{"a stripe without a spare shard", stripe, 2, peerIDs(1, 2, 3), peerIDs(2), false},
		{"a stripe with too little parity", stripe, 3, peerIDs(1, 2, 3), nil, false},
	} {
		var view cluster.View
		for i, zone := range []string{"house", "house", "garage"} {
			p := cluster.Peer{Member: cluster.Member{ID: peerID(byte(i + 1)), Zone: zone}}
			if slices.Contains(tc.deadPeers, p.ID) {
				p.Seen = cluster.Dead
			}
			view.Peers = append(view.Peers, p)
		}
		if matchesFreshCopy(checkerForPresent(view), placement.Layout{Copies: tc.copies},
			tc.location, tc.holders) != tc.want {
			t.Errorf("%s: want %v", tc.name, tc.want)
		}
	}
}
