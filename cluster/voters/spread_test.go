package voters

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/raft"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

// fakeLeader is a leader that carries out each plan at once. Members are numbered from 1.
type fakeLeader struct {
	Planner
	LeaderView
	changes int
}

// newLeaderInZones takes the members in the order of joining, each as ZONE or ZONE/HOST.
func newLeaderInZones(members string, self byte, votes ...byte) *fakeLeader {
	l := &fakeLeader{LeaderView: LeaderView{
		Grace: Grace,
		Well:  func(p *cluster.Peer) bool { return p.Trouble == "" },
		Log: raft.Status{
			Self:   peerID(self),
			Voters: peerIDs(votes...),
			Match:  map[cluster.PeerID]raft.ReplicaProgress{},
		},
	}}
	for i, place := range strings.Fields(members) {
		zone, host, _ := strings.Cut(place, "/")
		l.Peers = append(l.Peers, cluster.Peer{
			Member: cluster.Member{ID: peerID(byte(i + 1)), Joined: uint64(i), Zone: zone, Host: host}})
		l.setSeen(byte(i+1), cluster.Alive)
	}
	return l
}

func (l *fakeLeader) setSeen(n byte, as cluster.State) {
	l.Peers[n-1].Seen = as
	l.Log.Match[peerID(n)] = raft.ReplicaProgress{Recent: as == cluster.Alive}
}

// advance lets d pass in ten steps, and applies the plan of each step.
func (l *fakeLeader) advance(d time.Duration) {
	for range 10 {
		l.Now = l.Now.Add(d / 10)
		if voters, _ := l.Plan(l.LeaderView); !SameSet(voters, l.Log.Voters) {
			l.Log.Voters = voters
			l.changes++
		}
	}
}

func (l *fakeLeader) checkVoters(t *testing.T, when string, changes int, votes ...byte) {
	t.Helper()
	if !SameSet(l.Log.Voters, peerIDs(votes...)) || l.changes != changes {
		var got []byte
		for _, id := range l.Log.Voters {
			got = append(got, id[0])
		}
		t.Errorf("%s: %v vote after %d changes, want %v after %d", when, got, l.changes, votes, changes)
	}
}

func TestVotersSpreadAcrossZonesAndHosts(t *testing.T) {
	for _, c := range []struct {
		members     string
		self        byte
		votes, want []byte
		changes     int
	}{
		{"house house garage office", 1, []byte{1, 2, 3}, []byte{1, 3, 4}, 1},
		{"house house garage office", 2, []byte{1, 2, 3}, []byte{2, 3, 4}, 1},
		{"house house garage office", 1, []byte{1}, []byte{1, 3, 4}, 1},
		{"house house garage office", 1, []byte{1, 2, 3, 4, 5}, []byte{1, 3, 4}, 1},
		{"house house garage garage", 1, []byte{1, 2, 3}, []byte{1, 2, 3}, 0},
		{"house house house house", 1, []byte{1, 2, 4}, []byte{1, 2, 4}, 0},
		{"a/x a/x a/y a/z", 1, []byte{1, 2, 3}, []byte{1, 3, 4}, 1},
		{"a/x b/x c/x a/y", 1, []byte{1, 2, 3}, []byte{1, 2, 4}, 1},
		{"a a a a a b b c", 1, []byte{1, 2, 3, 4, 5}, []byte{1, 2, 6, 7, 8}, 3},
		{"a/x a/x b/t b/u b/v c/w", 1, []byte{1, 3, 4, 5, 6}, []byte{1, 2, 3, 4, 6}, 1},
	} {
		l := newLeaderInZones(c.members, c.self, c.votes...)
		l.advance(time.Minute)
		l.checkVoters(t, c.members, c.changes, c.want...)
	}
}

func TestSpreadingWaitsUntilMembersAreHealthy(t *testing.T) {
	l := newLeaderInZones("house house garage office", 1, 1, 2, 3)
	l.advance(steadyAfter / 2)
	l.checkVoters(t, "the office has just come", 0, 1, 2, 3)

	l.Peers[3].Trouble = "its disk is nearly full"
	l.advance(time.Minute)
	l.checkVoters(t, "the office has a problem", 0, 1, 2, 3)

	l.Peers[3].Trouble = ""
	l.setSeen(3, cluster.Dead)
	l.advance(time.Minute)
	l.checkVoters(t, "a voter is away", 0, 1, 2, 3)

	l.setSeen(3, cluster.Alive)
	l.advance(time.Minute)
	l.checkVoters(t, "all is well", 1, 1, 3, 4)
}

func TestLaptopDoesNotMoveAVoteWithEachVisit(t *testing.T) {
	l := newLeaderInZones("house house garage laptop", 1, 1, 3, 4)
	for range 5 {
		l.setSeen(4, cluster.Dead)
		l.advance(2 * Grace)
		l.setSeen(4, cluster.Alive)
		l.advance(trustedAfter / 2)
	}
	l.checkVoters(t, "it comes and goes", 1, 1, 2, 3)
	l.advance(trustedAfter)
	l.checkVoters(t, "it stays", 2, 1, 3, 4)
}

func TestVoterWithAStalledDiskIsReplacedAfterTheGrace(t *testing.T) {
	l := newLeaderInZones("a a a a", 1, 1, 2, 3)
	l.Peers[1].Stalled = true
	l.advance(Grace / 2)

	l.Began = l.Now // a new term
	l.advance(Grace * 3 / 4)
	l.checkVoters(t, "within the grace", 0, 1, 2, 3)
	l.advance(Grace)
	l.checkVoters(t, "after it", 1, 1, 3, 4)
}

// Under changing leaders, votes move one at a time and come to rest. Then the voters survive the loss of any zone, if
// the members allow that and each has a machine of its own.
func TestSpreadingConvergesUnderChangingLeaders(t *testing.T) {
	for seed := range testenv.Seeds(t, 300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var members string
		sizes := map[int]int{}
		n := 3 + rng.IntN(7)
		for range n {
			zone := rng.IntN(4)
			members += fmt.Sprint(" ", zone)
			sizes[zone]++
		}

		count := cluster.VotersFor(n)
		l := newLeaderInZones(members, 1, []byte{1, 2, 3, 4, 5}[:count]...)
		for step := range 30 {
			l.Now = l.Now.Add(time.Minute)
			l.Log.Self = l.Log.Voters[rng.IntN(count)]
			next, _ := l.Plan(l.LeaderView)
			if moved := len(without(next, l.Log.Voters...)); len(next) != count || moved > 1 ||
				(moved > 0 && step > 5) ||
				!slices.Contains(next, l.Log.Self) {
				t.Fatalf("seed %d, step %d: %v became %v", seed, step, l.Log.Voters, next)
			}
			l.Log.Voters = next
		}

		places := 0
		votes := map[string]int{}
		for _, size := range sizes {
			places += min(size, count/2)
		}
		for _, id := range l.Log.Voters {
			zone := l.Peers[id[0]-1].Zone
			votes[zone]++
			if places >= count && votes[zone] > count/2 {
				t.Fatalf("seed %d: zone %s has a majority among%s", seed, zone, members)
			}
		}
	}
}
