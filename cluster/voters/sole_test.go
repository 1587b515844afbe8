package voters

import (
	"slices"
	"strings"
	"testing"
	"unicode"

	"dfs/cluster/raft"
	"dfs/net/cluster"
)

// parseLeaderView returns members m1, m2, ... with the --vote auto, yes, spare or no. w is a witness, l a laptop, and u
// a spare that is no admin. Capitals are silent. The first voter leads.
func parseLeaderView(members string, votes ...byte) LeaderView {
	view := LeaderView{Well: func(*cluster.Peer) bool { return true }, Log: raft.Status{
		Self:   peerID(votes[0]),
		Voters: peerIDs(votes...),
		Commit: 10,
		Match:  map[cluster.PeerID]raft.ReplicaProgress{},
	}}
	for i, letter := range members {
		kind := unicode.ToLower(letter)
		p := cluster.Peer{Member: cluster.Member{
			ID:      peerID(byte(i + 1)),
			Name:    "m" + string(rune('1'+i)),
			Joined:  uint64(i),
			NoStore: kind == 'w' || kind == 'l',
		}}
		p.Vote = cluster.Vote(strings.IndexRune("aysnlwu", kind) % 4)
		p.Voter = slices.Contains(view.Log.Voters, p.ID)
		if kind == 'u' {
			p.Role = cluster.User
		}
		if kind != letter {
			p.Seen = cluster.Dead
		}
		view.Peers = append(view.Peers, p)
		view.Log.Match[p.ID] = raft.ReplicaProgress{Match: 10, Recent: kind == letter}
	}
	return view
}

func TestPlanFollowsVoteSettings(t *testing.T) {
	for _, c := range []struct {
		name, members     string
		votes, away, want []byte
		leftAt            uint64
	}{
		{name: "a witness", members: "aaw", votes: []byte{1}, want: []byte{1, 2, 3}},
		{name: "a witness beside one server", members: "wa", votes: []byte{1}, want: []byte{2}},
		{name: "yes before auto", members: "ay", votes: []byte{1}, want: []byte{2}},
		{name: "desktops beside a server", members: "nna", votes: []byte{1, 2, 3}, want: []byte{3}},
		{name: "nobody else can", members: "nnn", votes: []byte{2}, want: []byte{2}},
		{name: "the holder stays", members: "as", votes: []byte{1}, want: []byte{1}},
		{name: "the holder leaves", members: "as", votes: []byte{1}, leftAt: 10, want: []byte{2}},
		{name: "the network went first", members: "as", votes: []byte{1}, leftAt: 11, want: []byte{1}},
		{name: "the spare is off", members: "aSn", votes: []byte{1}, leftAt: 10, want: []byte{1}},
		{name: "no spare", members: "ya", votes: []byte{1}, leftAt: 10, want: []byte{1}},
		{name: "only admins", members: "yu", votes: []byte{1}, leftAt: 10, want: []byte{1}},
		{name: "both leave", members: "as", votes: []byte{2, 1}, away: []byte{1, 2}, leftAt: 10, want: []byte{2}},
		{name: "the heir goes on", members: "as", votes: []byte{2, 1}, away: []byte{1}, want: []byte{2}},
		{name: "the vote goes back", members: "as", votes: []byte{2}, want: []byte{1}},
		{name: "spares alone", members: "sSs", votes: []byte{1}, leftAt: 10, want: []byte{3}},
		{name: "silence gives a spare no vote", members: "aaAs", votes: []byte{1, 2, 3}, want: []byte{1, 2, 3}},
	} {
		view := parseLeaderView(c.members, c.votes...)
		view.Away = peerIDs(c.away...)
		view.Left = c.leftAt
		voters, learners := new(Planner).Plan(view)
		if !SameSet(voters, peerIDs(c.want...)) || len(voters)+len(learners) != len(view.Peers) {
			t.Errorf("%s: %v vote, and %v learn", c.name, voters, learners)
		}
	}
}

func TestAdviceSuggestsSpareOrThirdVoter(t *testing.T) {
	const spareAdvice = "to keep the drive going while m1 is stopped or asleep, run on m2: dfsd config set vote spare"
	const thirdVoterAdvice = "if m3 is always on, any one machine may fail once you run there: dfsd config set vote yes"
	for members, want := range map[string]string{
		"a": "", "al": "", "as": "", "an": "", "au": "", "aaa": "", "aaw": "", "awl": "",
		"aa": spareAdvice, "aaL": spareAdvice,
		"aal": thirdVoterAdvice + "\notherwise, " + spareAdvice,
		"aas": thirdVoterAdvice, "aws": thirdVoterAdvice,
	} {
		if got := Advice(parseLeaderView(members, 1).Peers); got != want {
			t.Errorf("%s: %q", members, got)
		}
	}
}
