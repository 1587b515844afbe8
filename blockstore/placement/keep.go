package placement

import (
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// ChooseKeepers chooses which n holders keep their replicas when an extent has too many. It chooses only peers that are
// present and whose replicas count (cluster.Member.Counts). It returns fault.Unreachable if there are fewer than n of
// them.
func ChooseKeepers(policy Policy, v cluster.View, holders []cluster.PeerID, n int) ([]cluster.PeerID, error) {
	peers := slices.DeleteFunc(slices.Clone(v.Peers), func(p cluster.Peer) bool {
		return !slices.Contains(holders, p.ID) || !p.Counts() || !p.Available()
	})
	for i := range peers { // none of them is to take anything new
		h := &peers[i]
		h.Reserve = 0
		h.InFlight = 0
		h.Capacity = max(h.Capacity, h.Stored, 1)
	}
	keep, _, err := policy.Pick(cluster.NewView(v.Self, v.Index, peers), n, 0, nil)
	if err == nil && len(keep) < n {
		err = fault.New("thin", fault.Unreachable, "only %d of %d replicas are available", len(keep), n)
	}
	return keep, err
}
