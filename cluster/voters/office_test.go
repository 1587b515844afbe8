package voters

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/testenv"
)

// newLeaderOfMembers returns the leader of the members that parseLeaderView describes.
func newLeaderOfMembers(members string, votes ...byte) *fakeLeader {
	leader := &fakeLeader{LeaderView: parseLeaderView(members, votes...)}
	leader.Grace = Grace
	return leader
}

func TestMembersWithVoteYesArePreferredAsVoters(t *testing.T) {
	fiveVoters := []byte{1, 2, 3, 4, 5}
	for _, c := range []struct {
		name, members string
		votes, want   []byte
		changes       int
	}{
		{"late servers", "aaaaayyy", fiveVoters, []byte{1, 2, 6, 7, 8}, 3},
		{"a witness", "aaaw", []byte{1, 2, 3}, []byte{1, 2, 4}, 1},
		{"more votes", "aaaaayy", []byte{1, 2, 3}, []byte{1, 2, 3, 6, 7}, 1},
		{"fewer votes", "aayyn", fiveVoters, []byte{1, 3, 4}, 1},
		{"a silent desktop gives way first", "aAaaay", fiveVoters, []byte{1, 3, 4, 5, 6}, 1},
		{"the leader gives way last", "ayyy", []byte{1, 2, 3}, []byte{2, 3, 4}, 1},
		{"a silent server gets no vote", "aaaaaY", fiveVoters, fiveVoters, 0},
		{"a rebooting server keeps its vote", "yyYy", []byte{1, 2, 3}, []byte{1, 2, 3}, 0},
		{"a running desktop keeps its vote while a server is away", "yYya", []byte{1, 2, 4}, []byte{1, 2, 4}, 0},
		{"so does the leader", "aYyy", []byte{1, 2, 3}, []byte{1, 2, 3}, 0},
		{"so do those of five voters", "yYaaay", fiveVoters, fiveVoters, 0},
		{"so does one with --vote no", "yYyn", []byte{1, 2, 4}, []byte{1, 2, 4}, 0},
		{"a demoted one does not", "yYyu", []byte{1, 2, 4}, []byte{1, 2, 3}, 1},
		{"a silent desktop gives way while a server is away", "yYAaay", fiveVoters, []byte{1, 2, 4, 5, 6}, 1},
		{"a silent desktop gives way before one with --vote no", "yAyn", []byte{1, 2, 4}, []byte{1, 3, 4}, 1},
		{"a witness does not take the only vote", "aAw", []byte{1}, []byte{1}, 0},
		{"the only vote stays until three can vote", "aAy", []byte{1}, []byte{1}, 0},
	} {
		leader := newLeaderOfMembers(c.members, c.votes...)
		leader.advance(time.Second)
		leader.checkVoters(t, c.name, c.changes, c.want...)
	}
}

func TestServerGetsItsVoteBackOnceItHasCaughtUp(t *testing.T) {
	leader := newLeaderOfMembers("yyYaaa", 1, 2, 3, 4, 5)
	leader.advance(Grace)
	leader.checkVoters(t, "within the grace", 0, 1, 2, 3, 4, 5)
	leader.advance(Grace)
	leader.checkVoters(t, "after it", 1, 1, 2, 4, 5, 6)

	leader.setSeen(3, cluster.Alive)
	leader.Log.Commit = LagMax + 1
	leader.advance(time.Minute)
	leader.checkVoters(t, "it lags", 1, 1, 2, 4, 5, 6)

	leader.Log.Match[peerID(3)] = leader.Log.Match[peerID(1)]
	leader.advance(time.Second)
	leader.checkVoters(t, "it has caught up", 2, 1, 2, 3, 4, 5)
}

func TestServerWaitsForItsVoteOnlyWhileAVoterIsAway(t *testing.T) {
	for _, members := range []string{"yYya", "yYyn"} {
		leader := newLeaderOfMembers(members, 1, 2, 4)
		leader.advance(Grace / 2)
		leader.checkVoters(t, members+": a server reboots", 0, 1, 2, 4)
		leader.setSeen(2, cluster.Alive)
		leader.advance(time.Second)
		leader.checkVoters(t, members+": it is back", 1, 1, 2, 3)

		leader = newLeaderOfMembers(members, 1, 2, 4)
		leader.advance(2 * Grace)
		leader.checkVoters(t, members+": a server stays away", 1, 1, 3, 4)
		leader.setSeen(2, cluster.Alive)
		leader.advance(time.Second)
		leader.checkVoters(t, members+": it is back at last", 2, 1, 2, 3)
	}
}

// Whatever the zones, machines and leaders are, votes come to rest on as many servers as possible.
func TestSpreadingTakesNoVoteFromAServer(t *testing.T) {
	for seed := range testenv.Seeds(t, 300) {
		rng := rand.New(rand.NewPCG(seed, 2))
		n := 3 + rng.IntN(7)
		voterCount := cluster.VotersFor(n)
		leader := newLeaderOfMembers(strings.Repeat("a", n), []byte{1, 2, 3, 4, 5}[:voterCount]...)
		var servers []cluster.PeerID
		for i := range leader.Peers {
			p := &leader.Peers[i]
			p.Zone, p.Host = fmt.Sprint(rng.IntN(3)), fmt.Sprint(rng.IntN(n))
			if rng.IntN(2) == 0 {
				p.Vote = cluster.VoteYes
				servers = append(servers, p.ID)
			}
		}

		earlierSets := [][]cluster.PeerID{leader.Log.Voters}
		for range 30 {
			leader.Now = leader.Now.Add(time.Minute)
			leader.Log.Self = leader.Log.Voters[rng.IntN(voterCount)]
			next, _ := leader.Plan(leader.LeaderView)
			if SameSet(next, leader.Log.Voters) {
				continue
			}
			if len(next) != voterCount || slices.ContainsFunc(earlierSets, func(v []cluster.PeerID) bool {
				return SameSet(v, next)
			}) {
				t.Fatalf("seed %d: %v after %v", seed, next, earlierSets)
			}
			leader.Log.Voters = next
			earlierSets = append(earlierSets, next)
		}

		if len(without(leader.Log.Voters, servers...)) != max(0, voterCount-len(servers)) {
			t.Fatalf("seed %d: %v vote, and the servers are %v", seed, leader.Log.Voters, servers)
		}
	}
}

func TestAdviceWarnsIfDesktopsHoldMajority(t *testing.T) {
	for _, c := range []struct {
		members string
		votes   int
		want    string
	}{
		{"aaaaa", 5, ""},
		{"aaaaaa", 5, "3 of the voters m1, m2, m3, m4, m5 go"},
		{"yyaaaa", 5, "3 of the voters m3, m4, m5 go"},
		{"yyyaaa", 5, ""},
		{"yaalll", 3, "2 of the voters m2, m3 go"},
		{"ywalll", 3, ""},
		{"asllll", 1, ""},
	} {
		got := Advice(parseLeaderView(c.members, []byte{1, 2, 3, 4, 5}[:c.votes]...).Peers)
		namesBoth := strings.Contains(got, "set vote yes") && strings.Contains(got, "set vote no")
		if !strings.Contains(got, c.want) || namesBoth != (c.want != "") {
			t.Errorf("%s: %q", c.members, got)
		}
	}
}
