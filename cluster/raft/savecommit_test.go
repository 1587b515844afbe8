package raft_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// A replica whose machine has lost everything applies the newest entry again, although it hears from no leader.
func TestSavedCommitIsAppliedWithoutLeader(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		c.setVoterCount(1)
		voter, learner := c.replicas[0], c.replicas[1]
		oldMachine := learner.machine.clone()
		voter.mustPropose("last")
		c.waitForAgreement()

		if err := learner.SaveCommit(t.Context()); err != nil {
			t.Fatal(err)
		}

		learner.kill(rand.New(rand.NewPCG(1, 1)))
		voter.kill(nil)
		learner.machine = oldMachine
		learner.start()
		time.Sleep(time.Second)
		if ops := learner.machine.appliedOps(); !slices.Contains(ops, "last") {
			t.Errorf("applied: %q", ops)
		}
	})
}
