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

// Heir returns the member that should get the leader's only vote now, or nil. It needs neither the times nor Well.
//
// The vote goes to a present member with a better rank. A leader that leaves also accepts a spare.
func (s *Situation) Heir() *cluster.Peer {
	if !s.followsRanks() {
		return nil
	}

	peers := remaining(s.Peers, s.Log)
	bar := never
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
		if r := rankOf(&p.Member); r < bar && p.ID != s.Log.Self && there && s.strangerTo(p, s.Log.Self) == nil {
			heir = p
			bar = r
		}
	}
	return heir
}

// strangerTo returns a member that has been away since before p joined, and so keeps the holder from giving p the vote.
// After its return it would refuse p until another member introduces them, and that one may be off by then.
//
// Only a member with at least the holder's rank counts. A holder that is leaving or wants no vote waits for nobody.
func (s *Situation) strangerTo(p *cluster.Peer, holder cluster.PeerID) *cluster.Peer {
	i := slices.IndexFunc(s.Peers, func(p cluster.Peer) bool { return p.ID == holder })
	if i < 0 || s.Peers[i].State == cluster.Lost || !MayInherit(&s.Peers[i].Member) {
		return nil
	}
	for _, a := range s.Peers {
		if from := s.AwayFrom[a.ID]; from != 0 && from < p.Joined && a.ID != holder && a.State != cluster.Lost &&
			rankOf(&a.Member) <= rankOf(&s.Peers[i].Member) {
			return &a
		}
	}
	return nil
}

// Withheld says which member cannot get the only vote because of an absent one, or returns "".
func (s *Situation) Withheld() string {
	if len(s.Log.Voters) != 1 || !s.followsRanks() {
		return ""
	}
	for _, p := range s.Peers {
		if a := s.strangerTo(&p, s.Log.Voters[0]); a != nil && p.ID != s.Log.Voters[0] && MayInherit(&p.Member) {
			return p.Name + " cannot take the vote until " + a.Name + " has been on once; if that machine is gone " +
				"for good: dfsctl peer remove " + a.Name
		}
	}
	return ""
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
