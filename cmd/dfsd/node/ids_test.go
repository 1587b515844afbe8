package node

import "dfs/cluster"

func pid(n byte) cluster.PeerID { return cluster.PeerID{n} }

func pids(ns ...byte) (ids []cluster.PeerID) {
	for _, n := range ns {
		ids = append(ids, pid(n))
	}
	return ids
}
