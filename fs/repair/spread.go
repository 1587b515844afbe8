package repair

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// An extent is crowded if it has enough replicas, but some share a machine or zone although another is available.
// RestoreCopies adds a replica in a better failure domain, and package rewrite later drops the surplus one. A crowded
// shard is moved instead. No other job may make data more crowded.

// missingReplicas returns the number of replicas to add in this round.
func (p *CopyPlan) missingReplicas() int {
	if p.Crowded > 0 {
		return 1
	}
	return p.Want - p.Have
}

// excludeUnhelpfulPeers fills p.unhelpfulPeers with the members that would not improve the spread of a crowded extent.
// It fails if no member would.
func (rp *Repairer) excludeUnhelpfulPeers(p *CopyPlan) error {
	if p.Crowded == 0 {
		return nil
	}
	members := rp.opts.Members()
	from, to := placement.RedundancyCheckerFor(members).FindUncrowdingMove(p.Goal, p.Extent.Location.Peers)
	if len(to) == 0 || !slices.Contains(p.Extent.Holders(), from) {
		return fault.New("spread", fault.Unreachable, "no member is a better place")
	}
	for i := range members.Peers {
		if id := members.Peers[i].ID; !slices.Contains(to, id) {
			p.unhelpfulPeers = append(p.unhelpfulPeers, id)
		}
	}
	return nil
}

// isSafer reports whether replicas on the given peers would improve the redundancy of p. A plan for an off-site copy
// only has to preserve it.
func (rp *Repairer) isSafer(p *CopyPlan, peers []cluster.PeerID) bool {
	if !p.offsiteTarget.IsZero() {
		return !placement.RedundancyCheckerFor(rp.opts.Members()).ReducesSafety(p.Goal, p.Extent.Location.Peers, peers)
	}
	peers = Without(peers, p.offsiteHolders)
	if p.Crowded == 0 {
		return len(peers) > p.Have
	}
	next := placement.RedundancyCheckerFor(rp.opts.Members()).Verdict(p.Goal, peers)
	return next.Have >= next.Want && next.Crowded < p.Crowded
}
