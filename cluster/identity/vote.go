package identity

import "dfs/net/fault"

// opVote marks the refusal of a joiner with --vote, by a cluster that cannot record that.
const opVote = "join with a vote setting"

// VoteNeedsUpdate begins each refusal of --vote.
const VoteNeedsUpdate = "--vote works only after all peers are updated"

// RefuseVote returns an Admitter's answer to JoinRequest.Vote while some members are too old for it. oldMembers says
// which.
func RefuseVote(oldMembers string) error {
	return fault.New(opVote, fault.Refused, "%s: %s", VoteNeedsUpdate, oldMembers)
}
