package raft_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"dfs/cluster/raft/rafttest"
	"dfs/net/testenv"
)

// newBystanderSim returns a simulation in which all replicas but the first store nothing.
func newBystanderSim(t *testing.T, seed uint64) *simulation {
	cryptotest.SetGlobalRandom(t, seed)
	s := newSimOfSize(t, seed, 5)
	for _, r := range s.replicas[1:] {
		r.StoresNothing = true
	}
	s.After(0, s.CutPowerOfUnsynced)
	return s
}

// TestSimulationWithLateSyncsKeepsInvariants has the faults and checks of TestSimulation. Learners sync late, lose
// power before their syncs, and are promoted.
func TestSimulationWithLateSyncsKeepsInvariants(t *testing.T) {
	var total simCounts
	for i := range uint64(max(1, *simRuns/2)) {
		t.Run(fmt.Sprint(*simSeed+i), func(t *testing.T) {
			s := newBystanderSim(t, *simSeed+i)
			s.run()
			for _, r := range s.replicas {
				st := r.Core.Status(r.Clock())
				for id, m := range st.Match {
					if m.Match != st.Last {
						s.failf("%s never acknowledges entry %d", id.Short(), st.Last)
					}
				}
			}
			total.add(s)
		})
	}

	t.Logf("%+v", total)
	if *simRuns >= 12 && (total.LateWrites == 0 || total.LostTails == 0) {
		t.Error("a state that must be reached was not")
	}
}

func TestSimulationNoticesBrokenLateSyncs(t *testing.T) {
	testenv.NeedAll(t, "tests the simulator itself")
	for rule, want := range map[rafttest.BrokenRule]string{
		rafttest.SkipSync:     "the leader counts on",
		rafttest.FlushAhead:   "its log ends at",
		rafttest.LateProposer: "its own proposal",
		rafttest.LatePromoted: "is no bystander",
	} {
		t.Run(string(rule), func(t *testing.T) {
			for seed := range uint64(60) {
				var failures string
				s := newBystanderSim(t, seed)
				s.Break = rule
				s.onFailure = func(text string) { failures += text }
				s.After(time.Second, s.shuffleMembers)
				s.RunUntil(*simFor)
				if strings.Contains(failures, want) {
					t.Logf("seed %d: %s", seed, failures)
					return
				}
			}
			t.Error("no check has noticed it")
		})
	}
}
