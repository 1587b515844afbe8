package raft_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"dfs/cluster/lease"
	"dfs/cluster/raft/rafttest"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

var (
	simSeed = flag.Uint64("sim.seed", testenv.FirstSeed(), "first seed of the simulation")
	simRuns = flag.Int("sim.runs", testenv.ByTier(1, 12, 12), "seeds to run")
	simFor  = flag.Duration("sim.for", testenv.ByTier[time.Duration](20, 40, 40)*time.Second,
		"virtual time with faults of each run")
)

// TestSimulation runs three to five replicas with crashes, power failures, partitions, message loss, membership
// changes and leadership transfers. It checks after every step that all replicas have the same entries, that nothing
// is applied twice, that no acknowledged op is lost, that no read misses one, and that no op is acknowledged before
// every mount with a lease has acknowledged it.
func TestSimulation(t *testing.T) {
	var total simCounts
	for i := range *simRuns {
		seed := *simSeed + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, seed)
			s := newSim(t, seed)
			s.run()
			total.add(s)
		})
	}
	t.Logf("%+v", total)
	if *simRuns >= 40 && (total.Snapshots == 0 || total.Cheaper == 0 || total.Cuts == 0 || total.Elections == 0 ||
		total.Members == 0 || total.Early == 0 || total.Shortcuts == 0) {
		t.Error("a state that must be reached was not")
	}
}

// TestSimulationRepeats runs some seeds twice. Every event must be the same.
func TestSimulationRepeats(t *testing.T) {
	testenv.NeedAll(t, "tests the simulator itself")
	for seed := range uint64(2) {
		var sums [2]string
		for i := range sums {
			t.Run(fmt.Sprint(seed, i), func(t *testing.T) {
				cryptotest.SetGlobalRandom(t, seed)
				s := newSim(t, seed)
				s.run()
				sums[i] = s.Trace()
			})
		}
		if sums[0] != sums[1] {
			t.Errorf("seed %d: two runs differ", seed)
		}
	}
}

type simCounts struct {
	rafttest.Counts
	Proposed, Released, Members, Early int

	Shortcuts int // proposals whose commit no other replica knew when they were applied
}

func (a *simCounts) add(s *sim) {
	a.Add(s.Counts)
	a.Proposed += s.counts.Proposed
	a.Released += s.counts.Released
	a.Members += s.counts.Members
	a.Early += s.counts.Early
	a.Shortcuts += s.counts.Shortcuts
}

type sim struct {
	*rafttest.Cluster
	t      *testing.T
	all    []*simReplica
	told   map[string]uint64 // acknowledged bodies with their indexes; in the newest epoch
	epoch  int               // the newest
	lostAt uint64            // the newest index when the majority was lost
	counts simCounts
	expect func(fault string) // if not nil, it gets the faults, and the test goes on
}

func newSim(t *testing.T, seed uint64) *sim { return newSimWith(t, seed, 3) }

// newSimWith returns a simulation of least replicas, or up to two more.
func newSimWith(t *testing.T, seed uint64, least int) *sim {
	s := &sim{t: t, told: map[string]uint64{}}
	s.Cluster = rafttest.New(rand.New(rand.NewPCG(seed, 99)), s.failf)
	for n := range least + s.Rand.IntN(3) {
		r := &simReplica{s: s, machine: newJournal(), kept: newJournal()}
		r.Replica = s.Add(peerID(n), r)
		s.all = append(s.all, r)
		r.Start()
	}
	return s
}

func (s *sim) failf(format string, args ...any) {
	s.t.Helper()
	if s.expect != nil {
		s.expect(fmt.Sprintf(format, args...))
		return
	}
	s.t.Fatalf("seed run at %v: %s", s.Now, fmt.Sprintf(format, args...))
}

// run simulates the faults, and then a quiet time in which all replicas must recover.
func (s *sim) run() {
	s.After(0, s.Disturb)
	s.After(time.Second, s.members)
	s.RunUntil(*simFor)
	s.calm()
}

// members asks each leader for another membership.
func (s *sim) members() {
	peers := map[int][]cluster.PeerID{} // by epoch
	for _, i := range s.Rand.Perm(len(s.all)) {
		peers[s.all[i].Epoch] = append(peers[s.all[i].Epoch], s.all[i].ID)
	}
	wish := []int{1, 3, 3, 5}[s.Rand.IntN(4)]
	s.askLeaders(peers, wish)
	if !s.Quiet {
		s.After(s.Between(2*time.Second, 8*time.Second), s.members)
		return
	}
	// The last request must be met. A leader that hands over forgets it, so it is repeated, as a daemon does.
	for n := range time.Duration(5) {
		s.After((n+1)*3*time.Second, func() { s.askLeaders(peers, wish) })
	}
}

// askLeaders asks the leader of each epoch for its peers as members, with up to wish voters.
func (s *sim) askLeaders(peers map[int][]cluster.PeerID, wish int) {
	for _, r := range s.all {
		if r.Core == nil {
			continue
		}
		all := peers[r.Epoch]
		voters := min(wish, len(all)-1+len(all)%2)
		if _, err := r.Core.SetMembers(r.Clock(), all[:voters], all[voters:]); err == nil {
			s.counts.Members++
			r.Work()
		}
	}
}

// whole checks the invariants that must hold in the quiet time.
func (s *sim) whole() {
	var want []string
	for _, r := range s.all {
		if r.Epoch != s.epoch {
			continue
		}
		st := r.Core.Status(r.Clock())
		if st.Window != 0 {
			s.failf("replica %d: %d proposals are not settled: %v", r.N, st.Window, st)
		}
		ops := r.machine.list()
		if want == nil {
			want = ops
		}
		if !slices.Equal(want, ops) {
			s.failf("replica %d has %d ops, replica 0 has %d", r.N, len(ops), len(want))
		}
		if st.Lease != lease.Held {
			s.failf("replica %d has no lease: %v", r.N, st.Lease)
		}
	}

	seen := map[string]bool{}
	for _, op := range want {
		if seen[op] {
			s.failf("%q was applied twice", op)
		}
		seen[op] = true
	}
	for op, index := range s.told {
		if !seen[op] {
			s.failf("%q, told at %d, is lost", op, index)
		}
	}
	if len(want) < 20 {
		s.failf("only %d ops", len(want))
	}
}
