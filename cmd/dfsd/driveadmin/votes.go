package driveadmin

import (
	"cmp"
	"slices"
	"strings"

	"dfs/cluster/voters"
	"dfs/net/cluster"
)

// voteAdvice names the command that would let the cluster survive more, or returns "".
func (r *ClusterStatusReporter) voteAdvice(v cluster.View) string {
	self := v.Find(v.Self)
	switch {
	case self == nil:
		return ""
	case !self.MayVote() && (self.Vote == cluster.VoteYes || self.Vote == cluster.VoteSpare):
		return "--vote has no effect here, because only admins vote; run on an admin: dfsctl peer role " + self.Name +
			" admin"
	}
	return cmp.Or(r.Absences.VoteWithheld(), voters.Advice(v.Peers))
}

// describeStopCost says what a stop of this peer would cost the others, or returns "".
func (r *ClusterStatusReporter) describeStopCost(v cluster.View, risk dataLossRiskSummary) string {
	if !slices.ContainsFunc(v.Peers, func(p cluster.Peer) bool { return p.ID != v.Self && isServing(&p) }) {
		votingPeers := slices.DeleteFunc(slices.Clone(v.Peers), func(p cluster.Peer) bool { return !p.Voter })
		if len(v.Peers) > 1 && voters.HasSpare(v.Peers) && len(votingPeers) == 1 && votingPeers[0].ID == v.Self {
			return "this peer keeps the only vote, so it must come on first"
		}
		return ""
	}

	voterCount := 0
	otherServingVoters := 0
	for _, p := range v.Peers {
		if p.Voter {
			voterCount++
			if p.ID != v.Self && isServing(&p) {
				otherServingVoters++
			}
		}
	}

	var costs []string
	if self := v.Find(v.Self); self != nil && self.Voter && otherServingVoters <= voterCount/2 &&
		!r.Absences.HasHeir() {
		costs = append(costs, "the drive stops on the other machines")
	}
	if soleBytes := risk.soleCopies[v.Self].Bytes(); soleBytes > 0 {
		costs = append(costs, risk.amountText(soleBytes)+" cannot be read elsewhere")
	}
	if len(costs) == 0 {
		return ""
	}
	return "while this peer is off, " + strings.Join(costs, ", and ")
}
