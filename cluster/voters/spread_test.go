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
	leader := &fakeLeader{LeaderView: LeaderView{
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
		leader.Peers = append(leader.Peers, cluster.Peer{
			Member: cluster.Member{ID: peerID(byte(i + 1)), Joined: uint64(i), Zone: zone, Host: host}})
		leader.setSeen(byte(i+1), cluster.Alive)
	}
	return leader
}

func (l *fakeLeader) setSeen(n byte, seen cluster.State) {
	l.Peers[n-1].Seen = seen
	l.Log.Match[peerID(n)] = raft.ReplicaProgress{Recent: seen == cluster.Alive}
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
		leader := newLeaderInZones(c.members, c.self, c.votes...)
		leader.advance(time.Minute)
		leader.checkVoters(t, c.members, c.changes, c.want...)
	}
}

func TestSpreadingWaitsUntilMembersAreHealthy(t *testing.T) {
	leader := newLeaderInZones("house house garage office", 1, 1, 2, 3)
	leader.advance(steadyAfter / 2)
	leader.checkVoters(t, "the office has just come", 0, 1, 2, 3)

	leader.Peers[3].Trouble = "its disk is nearly full"
	leader.advance(time.Minute)
	leader.checkVoters(t, "the office has a problem", 0, 1, 2, 3)

	leader.Peers[3].Trouble = ""
	leader.setSeen(3, cluster.Dead)
	leader.advance(time.Minute)
	leader.checkVoters(t, "a voter is away", 0, 1, 2, 3)

	leader.setSeen(3, cluster.Alive)
	leader.advance(time.Minute)
	leader.checkVoters(t, "all is well", 1, 1, 3, 4)
}

func TestLaptopDoesNotMoveAVoteWithEachVisit(t *testing.T) {
	leader := newLeaderInZones("house house garage laptop", 1, 1, 3, 4)
	for range 5 {
		leader.setSeen(4, cluster.Dead)
		leader.advance(2 * Grace)
		leader.setSeen(4, cluster.Alive)
		leader.advance(trustedAfter / 2)
	}
	leader.checkVoters(t, "it comes and goes", 1, 1, 2, 3)
	leader.advance(trustedAfter)
	leader.checkVoters(t, "it stays", 2, 1, 3, 4)
}

func TestVoterWithAStalledDiskIsReplacedAfterTheGrace(t *testing.T) {
	leader := newLeaderInZones("a a a a", 1, 1, 2, 3)
	leader.Peers[1].Stalled = true
	leader.advance(Grace / 2)

	leader.Began = leader.Now // a new term
	leader.advance(Grace * 3 / 4)
	leader.checkVoters(t, "within the grace", 0, 1, 2, 3)
	leader.advance(Grace)
	leader.checkVoters(t, "after it", 1, 1, 3, 4)
}

// Under changing leaders, votes move one at a time and come to rest. Then the voters survive the loss of any zone, if
// the members allow that and each has a machine of its own.
func TestSpreadingConvergesUnderChangingLeaders(t *testing.T) {
	for seed := range testenv.Seeds(t, 300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var members string
		zoneSizes := map[int]int{}
		n := 3 + rng.IntN(7)
		for range n {
			zone := rng.IntN(4)
			members += fmt.Sprint(" ", zone)
			zoneSizes[zone]++
		}

		voterCount := cluster.VotersFor(n)
		leader := newLeaderInZones(members, 1, []byte{1, 2, 3, 4, 5}[:voterCount]...)
		for step := range 30 {
			leader.Now = leader.Now.Add(time.Minute)
			leader.Log.Self = leader.Log.Voters[rng.IntN(voterCount)]
			next, _ := leader.Plan(leader.LeaderView)
			if moved := len(without(next, leader.Log.Voters...)); len(next) != voterCount || moved > 1 ||
				(moved > 0 && step > 5) ||
				!slices.Contains(next, leader.Log.Self) {
				t.Fatalf("seed %d, step %d: %v became %v", seed, step, leader.Log.Voters, next)
			}
			leader.Log.Voters = next
		}

		safeSeats := 0
		votesByZone := map[string]int{}
		for _, size := range zoneSizes {
			safeSeats += min(size, voterCount/2)
		}
		for _, id := range leader.Log.Voters {
			zone := leader.Peers[id[0]-1].Zone
			votesByZone[zone]++
			if safeSeats >= voterCount && votesByZone[zone] > voterCount/2 {
				t.Fatalf("seed %d: zone %s has a majority among%s", seed, zone, members)
			}
		}
	}
}
