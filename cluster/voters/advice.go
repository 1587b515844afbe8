package voters

import (
	"fmt"
	"slices"
	"strings"

	"dfs/net/cluster"
)

// HomeMax is the number of members up to which advice assumes that those with --vote auto are always on.
const HomeMax = 5

// Advice names the command that would let the cluster survive more, or returns "". It respects --vote no.
func Advice(peers []cluster.Peer) string {
	peers = slices.DeleteFunc(byAge(peers), func(p cluster.Peer) bool { return p.State == cluster.Lost })
	switch _, want := voteCandidates(peers); {
	case want == 1:
		return soleVoterAdvice(peers)
	case len(peers) > HomeMax:
		return autoVotersAdvice(peers)
	}
	return ""
}

// autoVotersAdvice warns if most voters have --vote auto, and so may be desktops that only happened to join early.
func autoVotersAdvice(peers []cluster.Peer) string {
	var auto []string
	votes := 0
	for _, p := range peers {
		if !p.Voter {
			continue
		}
		votes++
		if p.Vote == cluster.VoteAuto {
			auto = append(auto, p.Name)
		}
	}
	if votes < 3 || 2*len(auto) <= votes {
		return ""
	}
	return fmt.Sprintf("the drive stops if %d of the voters %s go off together (see docs/office.md)\n"+
		"run on the machines that are always on: dfsd config set vote yes; then on the others: dfsd config set vote no",
		(votes+1)/2, strings.Join(auto, ", "))
}

// soleVoterAdvice is Advice for a cluster with one voter.
func soleVoterAdvice(peers []cluster.Peer) string {
	holder := slices.IndexFunc(peers, func(p cluster.Peer) bool { return p.Voter })
	if holder < 0 {
		return ""
	}

	var spareCandidate, thirdVoter string
	if !HasSpare(peers) {
		for _, p := range withRanks(peers, rankWanted, rankServer) {
			if !p.Voter {
				spareCandidate = p.Name
			}
		}
	}

	if len(withRanks(peers, rankWanted, rankWitness)) == 2 {
		for _, p := range slices.Concat(withRanks(peers, rankSpare, rankEmptySpare),
			withRanks(peers, rankNoStore, rankNoStore)) {
			// With only one copy of the data, three votes would not help.
			storing := len(withRanks(peers, rankWanted, rankServer)) +
				len(withRanks([]cluster.Peer{p}, rankSpare, rankSpare))
			if thirdVoter == "" && storing >= 2 && p.Seen == cluster.Alive {
				thirdVoter = p.Name
			}
		}
	}

	const command = "dfsd config set vote "
	spareAdvice := fmt.Sprintf("to keep the drive going while %s is stopped or asleep, run on %s: %sspare",
		peers[holder].Name, spareCandidate, command)
	yesAdvice := fmt.Sprintf("if %s is always on, any one machine may fail once you run there: %syes", thirdVoter,
		command)
	switch {
	case thirdVoter != "" && spareCandidate != "":
		return yesAdvice + "\notherwise, " + spareAdvice
	case thirdVoter != "":
		return yesAdvice
	case spareCandidate != "":
		return spareAdvice
	}
	return ""
}
