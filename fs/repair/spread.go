package repair

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/fs/extent"
)

// Spreading. A crowded extent has all its replicas, but they share a machine or a zone although the members offer
// another. Raise gives it one more replica in a better place, and Thin later drops the crowded one. A crowded shard
// moves. No other work may make data more crowded.

// missing returns how many replicas p is to get now.
func (p *plan) missing() int {
	if p.Crowded > 0 {
		return 1
	}
	return p.Want - p.Have
}

// findRelief notes the peers that would not help a crowded extent. It fails if no member would.
func (k *Keeper) findRelief(p *plan) error {
	if p.Crowded == 0 {
		return nil
	}
	members := k.o.Members()
	from, to := placement.JudgeOf(members).Relief(p.Goal, p.Extent.Location.Peers)
	if len(to) == 0 || !slices.Contains(p.Extent.Holders(), from) {
		return fault.New("spread", fault.Unreachable, "no member is a better place")
	}
	for i := range members.Peers {
		if id := members.Peers[i].ID; !slices.Contains(to, id) {
			p.useless = append(p.useless, id)
		}
	}
	return nil
}

// improves reports whether replicas on the given peers are safer than those that p has.
func (k *Keeper) improves(p *plan, peers []cluster.PeerID) bool {
	if p.Crowded == 0 {
		return len(peers) > p.Have
	}
	next := placement.JudgeOf(k.o.Members()).Verdict(p.Goal, peers)
	return next.Have >= next.Want && next.Crowded < p.Crowded
}

// mayReplace reports whether new replicas on the given peers are as safe as each piece of old, as far as w asks.
func mayReplace(members cluster.View, w placement.Layout, old extent.Map, peers []cluster.PeerID) bool {
	judge := placement.JudgeOf(members)
	want := placement.Target(w, judge.Members())
	return !slices.ContainsFunc(old, func(e extent.Extent) bool {
		was := e.Location.Peers
		return len(peers) < min(len(was), want) || !e.Location.Striped() && judge.Weakens(w.Goal(), was, peers)
	})
}

// stayApart returns the holders that keep their replicas. These are the chosen ones, unless they are more crowded than
// others would be. It fails if those others are not all present.
func stayApart(members cluster.View, g placement.Goal, holders, chosen []cluster.PeerID) ([]cluster.PeerID, error) {
	judge := placement.JudgeOf(members)
	if !judge.Weakens(g, holders, chosen) {
		return chosen, nil
	}
	best := judge.Best(g, holders, len(chosen))
	if slices.ContainsFunc(best, func(id cluster.PeerID) bool { return !members.Find(id).Available() }) {
		return nil, fault.New("thin", fault.Unreachable, "the replica in another machine or zone is not there")
	}
	return best, nil
}
