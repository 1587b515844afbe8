package raft_test

import (
	"fmt"
	"os"
	"testing"
	"testing/cryptotest"
)

// TestSimulationOfACrowd is TestSimulation with a hundred replicas, of which up to five vote.
func TestSimulationOfACrowd(t *testing.T) {
	if os.Getenv("DFS_SOAK") == "" {
		t.Skip("takes minutes: make sim runs it")
	}
	for i := range max(*simRuns/4, 1) {
		seed := *simSeed + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, seed)
			s := newSimWith(t, seed, 100)
			s.run()
			t.Logf("%+v, %d ops", s.Counts, len(s.told))
		})
	}
}
