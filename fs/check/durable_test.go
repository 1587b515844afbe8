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
	for _, x := range []struct {
		at      placement.ExtentLocation
		copies  uint8
		lacking cluster.PeerID
		want    string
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
		has := func(k int) bool { return x.at.Peers[k] != x.lacking }
		got := whyUnsafe(checker, placement.Layout{Copies: x.copies}, extent.Extent{Location: x.at}, has)
		if got != x.want {
			t.Errorf("%+v without %v: %q", x.at, x.lacking.Short(), got)
		}
	}
}
