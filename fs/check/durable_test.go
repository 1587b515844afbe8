package check

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

func peerID(n byte) cluster.PeerID { return cluster.PeerID{n} }

func peerIDs(ns ...byte) (ids []cluster.PeerID) {
	for _, n := range ns {
		ids = append(ids, peerID(n))
	}
	return ids
}

func TestWhyUnsafeNamesTheMissingRedundancy(t *testing.T) {
	checker := placement.NewRedundancyChecker([]cluster.Member{
		{ID: peerID(1), Zone: "house"}, {ID: peerID(2), Zone: "house"}, {ID: peerID(3), Zone: "garage"},
		{ID: peerID(4), State: cluster.Lost},
	})
	for _, tc := range []struct {
		location    placement.ExtentLocation
		copies      uint8
		lackingPeer cluster.PeerID
		want        string
	}{
		{placement.ExtentLocation{Data: 1, Peers: peerIDs(1, 3)}, 2, peerID(0), ""},
		{placement.ExtentLocation{Data: 1, Peers: peerIDs(1, 3)}, 2, peerID(3), "has 1 of 2 copies"},
		{placement.ExtentLocation{Data: 1, Peers: peerIDs(1, 2, 3)}, 2, peerID(2), ""},
		{placement.ExtentLocation{Data: 1, Peers: peerIDs(1, 2, 3)}, 2, peerID(3),
			"has its copies in too few machines or zones"},
		{placement.ExtentLocation{Data: 1, Peers: peerIDs(1, 4)}, 2, peerID(0), "has 1 of 2 copies"},
		{placement.ExtentLocation{Data: 2, Parity: 1, Peers: peerIDs(1, 2, 3)}, 2, peerID(0), ""},
		{placement.ExtentLocation{Data: 2, Parity: 1, Peers: peerIDs(1, 2, 3)}, 2, peerID(1), "has 2 of 3 shards"},
		{placement.ExtentLocation{Data: 2, Parity: 1, Peers: peerIDs(1, 2, 3)}, 3, peerID(0),
			"is in a stripe with less parity than the layout asks for"},
	} {
		hasPiece := func(k int) bool { return tc.location.Peers[k] != tc.lackingPeer }
		got := whyUnsafe(checker, placement.Layout{Copies: tc.copies}, extent.Extent{Location: tc.location}, hasPiece)
		if got != tc.want {
			t.Errorf("%+v without %v: %q", tc.location, tc.lackingPeer.Short(), got)
		}
	}
}
