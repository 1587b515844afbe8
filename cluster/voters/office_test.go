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
	l := &fakeLeader{LeaderView: parseLeaderView(members, votes...)}
	l.Grace = Grace
	return l
}

func TestMembersWithVoteYesArePreferredAsVoters(t *testing.T) {
	five := []byte{1, 2, 3, 4, 5}
	for _, c := range []struct {
		name, members string
		votes, want   []byte
		changes       int
	}{
		{"late servers", "aaaaayyy", five, []byte{1, 2, 6, 7, 8}, 3},
		{"a witness", "aaaw", []byte{1, 2, 3}, []byte{1, 2, 4}, 1},
		{"more votes", "aaaaayy", []byte{1, 2, 3}, []byte{1, 2, 3, 6, 7}, 1},
		{"fewer votes", "aayyn", five, []byte{1, 3, 4}, 1},
		{"a silent desktop gives way first", "aAaaay", five, []byte{1, 3, 4, 5, 6}, 1},
		{"the leader gives way last", "ayyy", []byte{1, 2, 3}, []byte{2, 3, 4}, 1},
		{"a silent server gets no vote", "aaaaaY", five, five, 0},
		{"a rebooting server keeps its vote", "yyYy", []byte{1, 2, 3}, []byte{1, 2, 3}, 0},
		{"a running desktop keeps its vote while a server is away", "yYya", []byte{1, 2, 4}, []byte{1, 2, 4}, 0},
		{"so does the leader", "aYyy", []byte{1, 2, 3}, []byte{1, 2, 3}, 0},
		{"so do those of five voters", "yYaaay", five, five, 0},
		{"so does one with --vote no", "yYyn", []byte{1, 2, 4}, []byte{1, 2, 4}, 0},
		{"a demoted one does not", "yYyu", []byte{1, 2, 4}, []byte{1, 2, 3}, 1},
		{"a silent desktop gives way while a server is away", "yYAaay", five, []byte{1, 2, 4, 5, 6}, 1},
		{"a silent desktop gives way before one with --vote no", "yAyn", []byte{1, 2, 4}, []byte{1, 3, 4}, 1},
		{"a witness does not take the only vote", "aAw", []byte{1}, []byte{1}, 0},
		{"the only vote stays until three can vote", "aAy", []byte{1}, []byte{1}, 0},
	} {
		l := newLeaderOfMembers(c.members, c.votes...)
		l.advance(time.Second)
		l.checkVoters(t, c.name, c.changes, c.want...)
	}
}

func TestServerGetsItsVoteBackOnceItHasCaughtUp(t *testing.T) {
	l := newLeaderOfMembers("yyYaaa", 1, 2, 3, 4, 5)
	l.advance(Grace)
	l.checkVoters(t, "within the grace", 0, 1, 2, 3, 4, 5)
	l.advance(Grace)
	l.checkVoters(t, "after it", 1, 1, 2, 4, 5, 6)

	l.setSeen(3, cluster.Alive)
	l.Log.Commit = LagMax + 1
	l.advance(time.Minute)
	l.checkVoters(t, "it lags", 1, 1, 2, 4, 5, 6)

	l.Log.Match[peerID(3)] = l.Log.Match[peerID(1)]
	l.advance(time.Second)
	l.checkVoters(t, "it has caught up", 2, 1, 2, 3, 4, 5)
}

func TestServerWaitsForItsVoteOnlyWhileAVoterIsAway(t *testing.T) {
	for _, members := range []string{"yYya", "yYyn"} {
		l := newLeaderOfMembers(members, 1, 2, 4)
		l.advance(Grace / 2)
		l.checkVoters(t, members+": a server reboots", 0, 1, 2, 4)
		l.setSeen(2, cluster.Alive)
		l.advance(time.Second)
		l.checkVoters(t, members+": it is back", 1, 1, 2, 3)

		l = newLeaderOfMembers(members, 1, 2, 4)
		l.advance(2 * Grace)
		l.checkVoters(t, members+": a server stays away", 1, 1, 3, 4)
		l.setSeen(2, cluster.Alive)
		l.advance(time.Second)
		l.checkVoters(t, members+": it is back at last", 2, 1, 2, 3)
	}
}

// Whatever the zones, machines and leaders are, votes come to rest on as many servers as possible.
func TestSpreadingTakesNoVoteFromAServer(t *testing.T) {
	for seed := range testenv.Seeds(t, 300) {
		rng := rand.New(rand.NewPCG(seed, 2))
		n := 3 + rng.IntN(7)
		count := cluster.VotersFor(n)
		l := newLeaderOfMembers(strings.Repeat("a", n), []byte{1, 2, 3, 4, 5}[:count]...)
		var servers []cluster.PeerID
		for i := range l.Peers {
			p := &l.Peers[i]
			p.Zone, p.Host = fmt.Sprint(rng.IntN(3)), fmt.Sprint(rng.IntN(n))
			if rng.IntN(2) == 0 {
				p.Vote = cluster.VoteYes
				servers = append(servers, p.ID)
			}
		}

		seen := [][]cluster.PeerID{l.Log.Voters}
		for range 30 {
			l.Now = l.Now.Add(time.Minute)
			l.Log.Self = l.Log.Voters[rng.IntN(count)]
			next, _ := l.Plan(l.LeaderView)
			if SameSet(next, l.Log.Voters) {
				continue
			}
			if len(next) != count || slices.ContainsFunc(seen, func(v []cluster.PeerID) bool {
				return SameSet(v, next)
			}) {
				t.Fatalf("seed %d: %v after %v", seed, next, seen)
			}
			l.Log.Voters = next
			seen = append(seen, next)
		}

		if len(without(l.Log.Voters, servers...)) != max(0, count-len(servers)) {
			t.Fatalf("seed %d: %v vote, and the servers are %v", seed, l.Log.Voters, servers)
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
