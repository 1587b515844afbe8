package repair

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Spreading. A crowded extent has all its replicas, but they share a machine or a zone although the members offer
// another. RestoreCopies gives it one more replica in a better place, and DropSurplus later drops the crowded one. A
// crowded shard moves. No other work may make data more crowded.

// missingReplicas returns how many replicas p is to get now.
func (p *CopyPlan) missingReplicas() int {
	if p.Crowded > 0 {
		return 1
	}
	return p.Want - p.Have
}

// findRelief notes the peers that would not help a crowded extent. It fails if no member would.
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

// isSafer reports whether replicas on the given peers are safer than those that p has.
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
