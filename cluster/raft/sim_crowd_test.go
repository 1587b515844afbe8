package raft_test

import (
	"fmt"
	"testing"
	"testing/cryptotest"
	"time"

	"dfs/net/testenv"
)

// TestSimulationOfHundredReplicasKeepsInvariants is TestSimulation with a hundred replicas, of which up to five vote.
func TestSimulationOfHundredReplicasKeepsInvariants(t *testing.T) {
	testenv.NeedAll(t, "simulates a hundred peers")
	for i := range testenv.ByTier(1, 1, max(*simRuns/4, 1)) {
		seed := *simSeed + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, seed)
			s := newSimOfSize(t, seed, 100)
			for at := 10 * time.Second; at < *simFor; at += 10 * time.Second { // chance would seldom hit the leader
				s.After(at, func() {
					for _, r := range s.replicas {
						if r.Core != nil && r.Core.Status(r.Clock()).Leading {
							r.Crash(true)
							s.After(s.RandomDuration(0, 4*time.Second), r.Start)
						}
					}
				})
			}

			s.run()
			t.Logf("%+v, %d ops", s.Counts, len(s.acknowledged))
		})
	}
}
