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

func pid(n byte) cluster.PeerID { return cluster.PeerID{n} }

func pids(ns ...byte) (ids []cluster.PeerID) {
	for _, n := range ns {
		ids = append(ids, pid(n))
	}
	return ids
}
