package check

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

func pid(n byte) cluster.PeerID { return cluster.PeerID{n} }

func pids(ns ...byte) (ids []cluster.PeerID) {
	for _, n := range ns {
		ids = append(ids, pid(n))
	}
	return ids
}

func TestWhyAnExtentIsUnsafe(t *testing.T) {
	judge := placement.NewRedundancyChecker([]cluster.Member{
		{ID: pid(1), Zone: "house"}, {ID: pid(2), Zone: "house"}, {ID: pid(3), Zone: "garage"},
		{ID: pid(4), State: cluster.Lost},
	})
	for _, x := range []struct {
		at      placement.ExtentLocation
		copies  uint8
		lacking cluster.PeerID
		want    string
	}{
		{placement.ExtentLocation{Data: 1, Peers: pids(1, 3)}, 2, pid(0), ""},
		{placement.ExtentLocation{Data: 1, Peers: pids(1, 3)}, 2, pid(3), "has 1 of 2 copies"},
		{placement.ExtentLocation{Data: 1, Peers: pids(1, 2, 3)}, 2, pid(2), ""},
		{placement.ExtentLocation{Data: 1, Peers: pids(1, 2, 3)}, 2, pid(3),
			"has its copies in too few machines or zones"},
		{placement.ExtentLocation{Data: 1, Peers: pids(1, 4)}, 2, pid(0), "has 1 of 2 copies"},
		{placement.ExtentLocation{Data: 2, Parity: 1, Peers: pids(1, 2, 3)}, 2, pid(0), ""},
		{placement.ExtentLocation{Data: 2, Parity: 1, Peers: pids(1, 2, 3)}, 2, pid(1), "has 2 of 3 shards"},
		{placement.ExtentLocation{Data: 2, Parity: 1, Peers: pids(1, 2, 3)}, 3, pid(0),
			"is in a stripe with less parity than the layout asks for"},
	} {
		has := func(k int) bool { return x.at.Peers[k] != x.lacking }
		got := whyUnsafe(judge, placement.Layout{Copies: x.copies}, extent.Extent{Location: x.at}, has)
		if got != x.want {
			t.Errorf("%+v without %v: %q", x.at, x.lacking.Short(), got)
		}
	}
}
