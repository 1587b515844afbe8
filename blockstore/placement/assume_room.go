package placement

import (
	"slices"

	"dfs/net/cluster"
)

// AssumeRoomOn returns v as if the given peers had room for an extent. It is for work that frees at least as much on
// them as it writes, which their stores take even when they are full.
func AssumeRoomOn(v cluster.View, peers []cluster.PeerID) cluster.View {
	v.Peers = slices.Clone(v.Peers)
	for i := range v.Peers {
		if p := &v.Peers[i]; p.Capacity > 0 && slices.Contains(peers, p.ID) && LacksRoom(p, p.InFlight+largestExtent) {
			p.Capacity = p.Stored + p.InFlight + p.Reserve + largestExtent
		}
	}
	return v
}
