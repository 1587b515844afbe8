package voters

import (
	"slices"

	"dfs/net/cluster"
)

// failureDomainCrowding measures how badly voters are spread. Less is better, and the earlier numbers matter more:
//
//   - the voters without --vote yes, which may all go off in the same evening;
//   - how many more votes the largest machine has than the cluster can lose;
//   - the pairs of voters that share a zone;
//   - the pairs of voters that share a machine.
type failureDomainCrowding [4]int

func (c failureDomainCrowding) less(o failureDomainCrowding) bool {
	return slices.Compare(c[:], o[:]) < 0
}

// crowdingOf measures voters. A peer that names no machine is alone on its own.
func crowdingOf(peers []cluster.Peer, voters []cluster.PeerID) (c failureDomainCrowding) {
	zones := map[string]int{}
	hosts := map[string]int{}
	largest := 1
	for i := range peers {
		p := &peers[i]
		if !slices.Contains(voters, p.ID) {
			continue
		}
		if p.Vote != cluster.VoteYes {
			c[0]++
		}
		c[2] += zones[p.Zone]
		zones[p.Zone]++
		if p.Host != "" {
			c[3] += hosts[p.Host]
			hosts[p.Host]++
			largest = max(largest, hosts[p.Host])
		}
	}
	c[1] = max(0, largest-(len(voters)-1)/2)
	return c
}

// leastCrowded returns the first of the choices that leave the voters least crowded, or -1 if there is no choice.
// votersFor returns the voters for one of them.
func leastCrowded(peers []cluster.Peer, choices []cluster.PeerID, votersFor func(cluster.PeerID) []cluster.PeerID) int {
	bestIndex := -1
	least := failureDomainCrowding{}
	for i, id := range choices {
		if c := crowdingOf(peers, votersFor(id)); bestIndex < 0 || c.less(least) {
			bestIndex = i
			least = c
		}
	}
	return bestIndex
}

// addBestVoter returns voters with the first of the candidates that spread them best, or false if all candidates vote.
func addBestVoter(peers []cluster.Peer, voters, candidates []cluster.PeerID) ([]cluster.PeerID, bool) {
	candidates = without(candidates, voters...)
	with := func(id cluster.PeerID) []cluster.PeerID { return append(slices.Clone(voters), id) }
	if i := leastCrowded(peers, candidates, with); i >= 0 {
		return with(candidates[i]), true
	}
	return voters, false
}

// dropBestVoter returns voters without the last of the candidates whose loss spreads them best, or false if none votes.
func dropBestVoter(peers []cluster.Peer, voters, candidates []cluster.PeerID) ([]cluster.PeerID, bool) {
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(id cluster.PeerID) bool {
		return !slices.Contains(voters, id)
	})
	slices.Reverse(candidates)
	with := func(id cluster.PeerID) []cluster.PeerID { return without(voters, id) }
	if i := leastCrowded(peers, candidates, with); i >= 0 {
		return with(candidates[i]), true
	}
	return voters, false
}

// moveVoteToYes moves one vote from a member without --vote yes to an able one with it, or returns false. A voter that
// is not able gives its vote up first, and the leader last. While a voter is away, the able ones keep their votes: the
// drive may then depend on each of them, and a member that has just returned may fail again.
func moveVoteToYes(
	peers []cluster.Peer, voters, eligible []cluster.PeerID, leader cluster.PeerID,
) ([]cluster.PeerID, bool) {
	var nonYesMembers []cluster.PeerID
	for _, p := range byAge(peers) {
		if p.Vote != cluster.VoteYes {
			nonYesMembers = append(nonYesMembers, p.ID)
		}
	}
	withNewVoter, ok := addBestVoter(peers, voters, without(eligible, nonYesMembers...))
	if !ok {
		return voters, false
	}

	givers := [][]cluster.PeerID{without(nonYesMembers, eligible...)}
	if len(without(voters, eligible...)) == 0 {
		givers = append(givers, without(nonYesMembers, leader), nonYesMembers)
	}
	for _, candidates := range givers {
		if next, ok := dropBestVoter(peers, withNewVoter, candidates); ok {
			return next, true
		}
	}
	return voters, false
}

// swapForSpread moves one vote to one of the candidates, if that spreads the voters better. The leader keeps its vote.
// Each swap lowers the crowding, which depends on facts alone. So swaps come to an end, whoever leads.
func swapForSpread(peers []cluster.Peer, voters, candidates []cluster.PeerID, leader cluster.PeerID) []cluster.PeerID {
	result := voters
	least := crowdingOf(peers, voters)
	for _, out := range slices.Backward(without(voters, leader)) {
		next, ok := addBestVoter(peers, without(voters, out), without(candidates, out))
		if c := crowdingOf(peers, next); ok && c.less(least) {
			result = next
			least = c
		}
	}
	return result
}

// without returns a copy of ids that lacks those in out.
func without(ids []cluster.PeerID, out ...cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id cluster.PeerID) bool { return slices.Contains(out, id) })
}
