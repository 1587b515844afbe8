// Package voters decides which members vote. It only computes; the leader carries the decisions out.
//
// The number of voters follows the number of admins that store data (Target). They are spread over zones and machines,
// so that a majority survives the loss of one zone or machine wherever the members allow it. Votes move seldom: a voter
// keeps its vote unless it leaves, is away for long, or another member would spread the voters better.
//
// With --vote, users say which members count. Among these, --vote yes matters more than the spread. The only vote
// follows the members' ranks, and moves to a spare while its holder is stopped or asleep (LeaderView.Heir).
package voters

import (
	"slices"

	"dfs/cluster/raft"
	"dfs/net/cluster"
)

// LagMax is how many entries a learner may lack and still become a voter, because a voter must not delay commits.
const LagMax = 1000

// planVoters decides who votes. absent lists the voters that have been away for long, and steady the members that may
// get a vote only to spread the voters.
//
// Only admins vote, and one that does not count (see rank) only if there is no other. So no commit waits for a far
// member, and it does not lead.
//
// A voter that is present normally keeps its vote, unless it is leaving the cluster. Missing voters are replaced by
// live members that have caught up: those with the least crowding, and of them the oldest. The number of voters is
// odd, or unchanged. It is never two: a voter that is lost, gone or absent for long keeps its place until another can
// take it. If nothing else is to be done, one vote may move: by moveVoteToYes, or by swapForSpread if all voters are
// present.
//
// A majority of the new voters must be present. Otherwise the voters stay as they are, because the new configuration
// could commit nothing, not even its own reversal. An empty result means that no change is possible yet.
func planVoters(
	peers []cluster.Peer, status raft.Status, absent, steady []cluster.PeerID,
) (voters, learners []cluster.PeerID) {
	chosen, want := voteCandidates(remainingPeers(peers, status))
	var candidateIDs, eligible []cluster.PeerID // oldest first
	for _, p := range chosen {
		candidateIDs = append(candidateIDs, p.ID)
		if slices.Contains(status.Voters, p.ID) {
			voters = append(voters, p.ID)
		}
		if p.ID == status.Self || canBecomeVoter(p, status) {
			eligible = append(eligible, p.ID)
		}
	}

	for _, id := range neededStandIns(peers, status, voters, eligible) {
		if len(voters) < want {
			voters = append(voters, id)
			eligible = append(eligible, id)
		}
	}

	// There are too many voters. Those that could not take part now lose their votes first, but never the leader.
	for _, candidates := range [][]cluster.PeerID{without(candidateIDs, eligible...), without(eligible, status.Self)} {
		for ok := true; ok && len(voters) > want; {
			voters, ok = dropBestVoter(peers, voters, candidates)
		}
	}

	// A voter that has been away for long is replaced, if an able member can take its vote.
	for _, id := range slices.Clone(voters) {
		if !slices.Contains(absent, id) || id == status.Self {
			continue
		}
		if next, ok := addBestVoter(peers, without(voters, id), without(eligible, absent...)); ok {
			voters = next
		}
	}

	// Missing voters are added, as long as their number ends up odd.
	filledVoters := voters
	for ok := true; ok && len(filledVoters) < want; {
		filledVoters, ok = addBestVoter(peers, filledVoters, eligible)
	}
	if len(filledVoters)%2 == 1 {
		voters = filledVoters
	} else if len(filledVoters) > 0 && len(filledVoters)-1 > len(voters) {
		voters = filledVoters[:len(filledVoters)-1]
	}

	switch away := len(without(voters, eligible...)); {
	case len(voters) == 2 || (len(voters) > 0 && 2*away >= len(voters)):
		voters = slices.Clone(status.Voters)
	case len(voters) > 1 && SameSet(voters, status.Voters): // the only vote has its own rules, see LeaderView.Heir
		if next, ok := moveVoteToYes(peers, voters, eligible, status.Self); ok {
			voters = next
		} else if away == 0 {
			voters = swapForSpread(peers, voters, without(eligible, without(eligible, steady...)...), status.Self)
		}
	}

	for _, p := range byAge(peers) {
		if !slices.Contains(voters, p.ID) {
			learners = append(learners, p.ID)
		}
	}
	return voters, learners
}

// neededStandIns returns the running voters that no longer count, such as those with --vote no, if a member with
// --vote yes would get one of their votes while another voter is away. As in moveVoteToYes, they keep their votes
// meanwhile. countedVoters are the voters that count.
func neededStandIns(
	peers []cluster.Peer, status raft.Status, countedVoters, eligible []cluster.PeerID,
) (ids []cluster.PeerID) {
	newcomers := without(eligible, countedVoters...)
	claimsVote := func(p cluster.Peer) bool { return p.Vote == cluster.VoteYes && slices.Contains(newcomers, p.ID) }
	if len(without(countedVoters, eligible...)) == 0 || !slices.ContainsFunc(peers, claimsVote) {
		return nil
	}

	standIns := without(status.Voters, countedVoters...)
	for _, p := range remainingPeers(peers, status) {
		if slices.Contains(standIns, p.ID) && p.MayVote() && (p.ID == status.Self || canBecomeVoter(p, status)) {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// byAge returns a copy of peers, oldest first.
func byAge(peers []cluster.Peer) []cluster.Peer {
	peers = slices.Clone(peers)
	slices.SortFunc(peers, func(a, b cluster.Peer) int { return cluster.ByJoined(a.Member, b.Member) })
	return peers
}

// remainingPeers returns the peers that are neither lost nor dead, oldest first. A dead voter remains until another
// member can take its vote. With fewer voters the drive would stop at the next failure, although the dead one may come
// back.
func remainingPeers(peers []cluster.Peer, status raft.Status) []cluster.Peer {
	return slices.DeleteFunc(byAge(peers), func(p cluster.Peer) bool {
		return p.State == cluster.Lost || (p.State == cluster.Dead && !slices.Contains(status.Voters, p.ID))
	})
}

// canBecomeVoter reports whether p can be made a voter now.
func canBecomeVoter(p cluster.Peer, status raft.Status) bool {
	return p.Seen == cluster.Alive && keepsUp(p, status)
}

// keepsUp reports whether p answers the leader, and lacks few entries.
func keepsUp(p cluster.Peer, status raft.Status) bool {
	m, ok := status.Match[p.ID]
	return ok && m.Recent && m.Match+LagMax >= status.Commit && !p.Stalled
}

// SameSet reports whether two lists without repeats have the same peers.
func SameSet(a, b []cluster.PeerID) bool { return len(a) == len(b) && len(without(a, b...)) == 0 }
