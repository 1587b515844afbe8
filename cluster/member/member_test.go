package member

import (
	"testing"

	"dfs/net/cluster"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func peerID(n byte) cluster.PeerID { return cluster.PeerID{n} }

func peerIDs(ns ...byte) (ids []cluster.PeerID) {
	for _, n := range ns {
		ids = append(ids, peerID(n))
	}
	return ids
}
