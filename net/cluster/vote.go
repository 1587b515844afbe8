package cluster

import "dfs/net/fault"

// Vote is a member's --vote, which package voters interprets. The numbers are stored and sent: append only.
type Vote uint8

const (
	VoteAuto  Vote = iota // it counts for the number of voters if it stores data at once
	VoteYes               // it always counts
	VoteSpare             // it does not count, but takes the only vote when its holder stops or sleeps
	VoteNo                // it does not count
)

var voteText = [...]string{"auto", "yes", "spare", "no"}

func (v Vote) String() string {
	if int(v) < len(voteText) {
		return voteText[v]
	}
	return "unknown"
}

// ParseVote is the inverse of String. It returns fault.Invalid for other texts.
func ParseVote(s string) (Vote, error) {
	for v, text := range voteText {
		if s == text {
			return Vote(v), nil
		}
	}
	return VoteAuto, fault.New("vote", fault.Invalid, "%q: write auto, yes, spare or no", s)
}
