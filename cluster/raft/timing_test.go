package raft_test

import (
	"fmt"
	"testing"
	"testing/cryptotest"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
	"dfs/net/simnet"
	"dfs/net/testenv"
)

// newSteadySim returns a simulation without faults, in which all replicas vote and have leases.
func newSteadySim(t *testing.T, seed uint64) *simulation {
	cryptotest.SetGlobalRandom(t, seed)
	s := newSim(t, seed)
	s.Net.SetConditions(simnet.LinkConditions{Min: time.Millisecond, Max: 2 * time.Millisecond})
	s.RunUntil(time.Second)

	var ids []cluster.PeerID
	for _, r := range s.replicas {
		ids = append(ids, r.ID)
	}
	s.requestMembers(map[int][]cluster.PeerID{0: ids}, len(ids))
	s.RunUntil(5 * time.Second)
	return s
}

// TestSimulationOfLongLeasesKeepsInvariants is TestSimulation with leases whose lengths change all the time.
func TestSimulationOfLongLeasesKeepsInvariants(t *testing.T) {
	longLeases := 0
	for i := range (*simRuns + 5) / 6 {
		seed := *simSeed + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, seed)
			s := newSim(t, seed)
			s.VaryDelays()
			s.run()
			longLeases += s.Counts.LongLeases
		})
	}
	if longLeases == 0 && (*simRuns > 1 || testenv.OnlyQuick()) {
		t.Error("no lease was long")
	}
}

// Over links that take up to a second each way, the leader and the leases stay, and changes and reads end.
func TestSlowLinksKeepLeaderAndLeases(t *testing.T) {
	testenv.NeedAll(t, "it takes about a second")
	s := newSteadySim(t, 1)
	for _, r := range s.replicas {
		for _, other := range s.replicas {
			r.SetDelay(other.ID, 2*time.Second)
		}
	}

	s.RunUntil(s.Now + time.Second)
	s.Net.SetConditions(simnet.LinkConditions{Min: 500 * time.Millisecond, Max: time.Second})
	before := s.Counts
	releasedBefore := s.counts.Released
	reader := s.replicas[len(s.replicas)-1]
	token := reader.Core.ReadIndex(reader.Clock())
	reader.reads[token] = 0
	s.RunUntil(s.Now + 20*time.Second)

	if s.Counts.Elections != before.Elections || s.Counts.LostLeases != before.LostLeases {
		t.Errorf("%+v became %+v", before, s.Counts)
	}
	if _, isPending := reader.reads[token]; isPending || s.counts.Released < releasedBefore+100 {
		t.Errorf("%d changes have ended; a read still waits: %v", s.counts.Released-releasedBefore, isPending)
	}
}

// The leader grants a long lease, and is cut off together with its holder. The next leader has measured no delay, and
// has been restarted. It learns from the log alone how long to wait; the simulation checks each release. When all is
// fast again, so is the next change of the leader.
func TestNewLeaderOutwaitsLongLeases(t *testing.T) {
	testenv.NeedAll(t, "it simulates minutes of a busy cluster")
	for _, slow := range []bool{true, false} {
		s := newSteadySim(t, 1)
		oldLeader := s.replicas[0]
		for _, r := range s.replicas {
			oldLeader.SetDelay(r.ID, 2*time.Second)
		}
		s.RunUntil(s.Now + 5*time.Second)
		if _, until := oldLeader.Core.Lease(oldLeader.Clock()); until-oldLeader.Clock() < lease.LengthMax-lease.Length {
			t.Fatalf("the lease lasts for %v", until-oldLeader.Clock())
		}

		if !slow {
			for _, r := range s.replicas {
				oldLeader.SetDelay(r.ID, 0)
			}
			s.RunUntil(s.Now + 2*lease.LeaderWait(lease.LengthMax))
		}

		for _, r := range s.replicas[1:] {
			s.Net.Cut(oldLeader.ID, r.ID)
			s.Net.Cut(r.ID, oldLeader.ID)
			r.Crash(true)
			r.Start()
		}

		s.RunUntil(s.Now + time.Second/2)
		releasedBefore := s.counts.Released
		s.RunUntil(s.Now + 5*time.Second)
		if (s.counts.Released == releasedBefore) != slow {
			t.Errorf("slow %v: %d changes were released within five seconds", slow, s.counts.Released-releasedBefore)
		}

		s.RunUntil(s.Now + lease.LeaderWait(lease.LengthMax))
		if s.counts.Released == releasedBefore {
			t.Error("no change is released")
		}
	}
}
