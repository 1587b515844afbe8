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
	if *simRuns >= 40 && (total.Snapshots == 0 || total.CheapSnapshots == 0 || total.PowerCuts == 0 ||
		total.Elections == 0 || total.MemberChanges == 0 || total.EarlyAcks == 0 || total.Shortcuts == 0) {
		t.Error("a state that must be reached was not")
	}
}

// TestSimulationIsDeterministic runs some seeds twice. Every event must be the same.
func TestSimulationIsDeterministic(t *testing.T) {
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
	Proposed, Released, MemberChanges, EarlyAcks int

	Shortcuts int // proposals whose commit no other replica knew when they were applied
}

func (c *simCounts) add(s *simulation) {
	c.Add(s.Counts)
	c.Proposed += s.counts.Proposed
	c.Released += s.counts.Released
	c.MemberChanges += s.counts.MemberChanges
	c.EarlyAcks += s.counts.EarlyAcks
	c.Shortcuts += s.counts.Shortcuts
}

type simulation struct {
	*rafttest.Cluster
	t            *testing.T
	replicas     []*simReplica
	acknowledged map[string]uint64 // acknowledged bodies with their indexes; in the newest epoch
	epoch        int               // the newest
	lostAt       uint64            // the newest index when the majority was lost
	counts       simCounts
	onFailure    func(fault string) // if not nil, it gets the faults, and the test goes on
}

func newSim(t *testing.T, seed uint64) *simulation { return newSimOfSize(t, seed, 3) }

// newSimOfSize returns a simulation of minReplicas replicas, or up to two more.
func newSimOfSize(t *testing.T, seed uint64, minReplicas int) *simulation {
	s := &simulation{t: t, acknowledged: map[string]uint64{}}
	s.Cluster = rafttest.New(rand.New(rand.NewPCG(seed, 99)), s.failf)
	for n := range minReplicas + s.Rand.IntN(3) {
		r := &simReplica{sim: s, machine: newListMachine(), flushed: newListMachine()}
		r.Replica = s.Add(peerID(n), r)
		s.replicas = append(s.replicas, r)
		r.Start()
	}
	return s
}

func (s *simulation) failf(format string, args ...any) {
	s.t.Helper()
	if s.onFailure != nil {
		s.onFailure(fmt.Sprintf(format, args...))
		return
	}
	s.t.Fatalf("seed run at %v: %s", s.Now, fmt.Sprintf(format, args...))
}

// run simulates the faults, and then a quiet time in which all replicas must recover.
func (s *simulation) run() {
	s.After(0, s.InjectFaults)
	s.After(time.Second, s.shuffleMembers)
	s.RunUntil(*simFor)
	s.healAndCheck()
}

// shuffleMembers asks each leader for another membership.
func (s *simulation) shuffleMembers() {
	peers := map[int][]cluster.PeerID{} // by epoch
	for _, i := range s.Rand.Perm(len(s.replicas)) {
		peers[s.replicas[i].Epoch] = append(peers[s.replicas[i].Epoch], s.replicas[i].ID)
	}
	wantVoters := []int{1, 3, 3, 5}[s.Rand.IntN(4)]
	s.requestMembers(peers, wantVoters)
	if !s.FaultsEnded {
		s.After(s.RandomDuration(2*time.Second, 8*time.Second), s.shuffleMembers)
		return
	}
	// The last request must be met. A leader that hands over forgets it, so it is repeated, as a daemon does.
	for n := range time.Duration(5) {
		s.After((n+1)*3*time.Second, func() { s.requestMembers(peers, wantVoters) })
	}
}

// requestMembers asks the leader of each epoch for its peers as members, with up to wantVoters voters.
func (s *simulation) requestMembers(peers map[int][]cluster.PeerID, wantVoters int) {
	for _, r := range s.replicas {
		if r.Core == nil {
			continue
		}
		members := peers[r.Epoch]
		voters := min(wantVoters, len(members)-1+len(members)%2)
		if _, err := r.Core.SetMembers(r.Clock(), members[:voters], members[voters:]); err == nil {
			s.counts.MemberChanges++
			r.RunEffects()
		}
	}
}

// checkConverged checks the invariants that must hold in the quiet time.
func (s *simulation) checkConverged() {
	var want []string
	for _, r := range s.replicas {
		if r.Epoch != s.epoch {
			continue
		}
		st := r.Core.Status(r.Clock())
		if st.Window != 0 {
			s.failf("replica %d: %d proposals are not settled: %v", r.N, st.Window, st)
		}
		ops := r.machine.appliedOps()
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
	for op, index := range s.acknowledged {
		if !seen[op] {
			s.failf("%q, told at %d, is lost", op, index)
		}
	}
	if len(want) < 20 {
		s.failf("only %d ops", len(want))
	}
}
