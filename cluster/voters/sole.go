package voters

import (
	"slices"

	"dfs/net/cluster"
)

// followsRanks reports whether the cluster has one vote, which may be moving, and some admin runs with --vote.
func (s *Situation) followsRanks() bool {
	if len(s.Log.Voters) > 2 ||
		!slices.ContainsFunc(s.Peers, func(p cluster.Peer) bool { return p.Vote != cluster.VoteAuto && p.MayVote() }) {
		return false
	}
	_, want := electors(remaining(s.Peers, s.Log))
	return want == 1
}

// Heir returns the member that should get the leader's only vote now, or nil. It needs only Peers, Log, Away and Left.
//
// The vote goes to a present member with a better rank. A leader that leaves also accepts a spare.
func (s *Situation) Heir() *cluster.Peer {
	if !s.followsRanks() {
		return nil
	}
	peers, bar := remaining(s.Peers, s.Log), never
	if i := slices.IndexFunc(peers, func(p cluster.Peer) bool { return p.ID == s.Log.Self }); i >= 0 {
		bar = rankOf(&peers[i].Member)
	}
	if s.Left != 0 && HasSpare(peers) {
		bar = max(bar, emptySpare+1)
	}
	var heir *cluster.Peer
	for i := range peers {
		p := &peers[i]
		there := keepsUp(*p, s.Log) && !slices.Contains(s.Away, p.ID) // gossip hears of a return too late
		if r := rankOf(&p.Member); r < bar && p.ID != s.Log.Self && there {
			heir, bar = p, r
		}
	}
	return heir
}

// planSole is plan for a cluster that followsRanks.
func (s *Situation) planSole() (voters, learners []cluster.PeerID) {
	holder := s.Log.Self
	// The network may have gone just before the leader leaves. A move would then end half way, with two voters.
	if heir := s.Heir(); heir != nil && s.Log.Match[heir.ID].Match >= s.Left {
		holder = heir.ID
	}
	for _, p := range s.Peers {
		if p.ID != holder {
			learners = append(learners, p.ID)
		}
	}
	return []cluster.PeerID{holder}, learners
}
