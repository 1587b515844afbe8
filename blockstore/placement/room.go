package placement

import (
	"slices"

	"dfs/cluster"
)

// keptFree is the share of each peer, one part in so many, that data moved by the cluster itself leaves free: a member
// that is away may come back, and programs go on writing.
const keptFree = 10

// KeepFree returns v with that share in the reserve of each peer.
func KeepFree(v cluster.View) cluster.View {
	v.Peers = slices.Clone(v.Peers)
	for i := range v.Peers {
		p := &v.Peers[i]
		p.Reserve = max(p.Reserve, p.Capacity/keptFree)
	}
	return v
}
