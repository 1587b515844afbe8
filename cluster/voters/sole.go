package voters

import (
	"slices"

	"dfs/net/cluster"
)

// followsRanks reports whether the cluster has one vote, which may be moving, and some admin runs with --vote.
func (v *LeaderView) followsRanks() bool {
	if len(v.Log.Voters) > 2 ||
		!slices.ContainsFunc(v.Peers, func(p cluster.Peer) bool { return p.Vote != cluster.VoteAuto && p.MayVote() }) {
		return false
	}
	_, want := voteCandidates(remainingPeers(v.Peers, v.Log))
	return want == 1
}

// Heir returns the member that should get the leader's only vote now, or nil. It needs neither the times nor Well.
//
// The vote goes to a present member with a better rank. A leader that leaves also accepts a spare.
func (v *LeaderView) Heir() *cluster.Peer {
	if !v.followsRanks() {
		return nil
	}

	peers := remainingPeers(v.Peers, v.Log)
	rankToBeat := rankNever
	if i := slices.IndexFunc(peers, func(p cluster.Peer) bool { return p.ID == v.Log.Self }); i >= 0 {
		rankToBeat = rankOf(&peers[i].Member)
	}
	if v.Left != 0 && HasSpare(peers) {
		rankToBeat = max(rankToBeat, rankEmptySpare+1)
	}

	var heir *cluster.Peer
	for i := range peers {
		p := &peers[i]
		present := keepsUp(*p, v.Log) && !slices.Contains(v.Away, p.ID) // gossip hears of a return too late
		if r := rankOf(&p.Member); r < rankToBeat && p.ID != v.Log.Self && present &&
			v.absentUnawareMember(p, v.Log.Self) == nil {
			heir = p
			rankToBeat = r
		}
	}
	return heir
}

// absentUnawareMember returns a member that has been away since before p joined, and so keeps the holder from giving p
// the vote. After its return it would refuse p until another member introduces them, and that one may be off by then.
//
// Only a member with at least the holder's rank counts. A holder that is leaving or wants no vote waits for nobody.
func (v *LeaderView) absentUnawareMember(p *cluster.Peer, holder cluster.PeerID) *cluster.Peer {
	i := slices.IndexFunc(v.Peers, func(p cluster.Peer) bool { return p.ID == holder })
	if i < 0 || v.Peers[i].State == cluster.Lost || !MayInherit(&v.Peers[i].Member) {
		return nil
	}
	for _, a := range v.Peers {
		if from := v.AwayFrom[a.ID]; from != 0 && from < p.Joined && a.ID != holder && a.State != cluster.Lost &&
			rankOf(&a.Member) <= rankOf(&v.Peers[i].Member) {
			return &a
		}
	}
	return nil
}

// WhyWithheld says which member cannot get the only vote because of an absent one, or returns "".
func (v *LeaderView) WhyWithheld() string {
	if len(v.Log.Voters) != 1 || !v.followsRanks() {
		return ""
	}
	for _, p := range v.Peers {
		if a := v.absentUnawareMember(&p, v.Log.Voters[0]); a != nil && p.ID != v.Log.Voters[0] &&
			MayInherit(&p.Member) {
			return p.Name + " cannot take the vote until " + a.Name + " has been on once; if that machine is gone " +
				"for good: dfsctl peer remove " + a.Name
		}
	}
	return ""
}

// planSoleVoter is planVoters for a cluster that followsRanks.
func (v *LeaderView) planSoleVoter() (voters, learners []cluster.PeerID) {
	holder := v.Log.Self
	// The network may have gone just before the leader leaves. A move would then end half way, with two voters.
	if heir := v.Heir(); heir != nil && v.Log.Match[heir.ID].Match >= v.Left {
		holder = heir.ID
	}
	for _, p := range v.Peers {
		if p.ID != holder {
			learners = append(learners, p.ID)
		}
	}
	return []cluster.PeerID{holder}, learners
}
