package raft_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/raft"
	"dfs/net/testenv"
)

// proposeEntries makes the first replica propose that many entries, one after another.
func (c *testCluster) proposeEntries(entries int) {
	c.Helper()
	for range entries {
		c.replicas[0].mustPropose("x")
	}
}

// logLength returns the number of log entries that a replica has.
func (r *replica) logLength() int {
	s := r.Status()
	return int(s.Last + 1 - s.First)
}

// A joining peer gets a snapshot and the end of the log, not the whole history.
func TestJoiningPeerGetsCheaperSnapshot(t *testing.T) {
	testenv.NeedAll(t, "it takes about a second")
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		leader, joiner := c.replicas[0], c.replicas[1]

		c.proposeEntries(5000)
		if first := leader.Status().First; first != 1 {
			t.Fatalf("the log begins at %d: a snapshot would be needed anyway", first)
		}
		time.Sleep(10 * time.Second) // the leader learns the size of its state

		var progress raft.CatchUpProgress
		joiner.machine.onRestored = func() { progress = joiner.Status().CatchUp }
		c.setVoterCount(1)
		c.proposeEntries(10)
		c.waitForAgreement()

		if n := joiner.logLength(); joiner.snapshotInstalls != 1 || n > 100 {
			t.Errorf("%d snapshots, then %d entries", joiner.snapshotInstalls, n)
		}
		if !progress.Active || progress.Total < 5000 || progress.Done == 0 {
			t.Errorf("while it installed the snapshot it said %+v", progress)
		}
		if s := joiner.Status(); s.CatchUp.Active {
			t.Errorf("it is still catching up: %+v", s.CatchUp)
		}
	})
}

// A returning peer gets the missing entries if they are few, and a snapshot if they are many.
func TestReturningPeerGetsLogOrSnapshot(t *testing.T) {
	for _, tc := range []struct{ missed, snapshots int }{{1000, 0}, {5000, 1}} {
		t.Run(fmt.Sprint(tc.missed), func(t *testing.T) {
			runInVirtualTime(t, func(t *testing.T) {
				c := startCluster(t, 2)
				c.setVoterCount(1)
				c.waitForAgreement()

				returner := c.replicas[1]
				returner.kill(nil)
				c.proposeEntries(tc.missed)
				returner.start()
				c.waitForAgreement()
				if returner.snapshotInstalls != tc.snapshots {
					t.Errorf("%d snapshots after %d entries", returner.snapshotInstalls, tc.missed)
				}
			})
		})
	}
}

// While a follower installs a snapshot, the log may grow by more than a snapshot's weight. The follower must not get
// a second snapshot for that.
func TestBusyLogSendsOneSnapshot(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		follower := c.replicas[1]
		c.proposeEntries(3000)
		follower.machine.onRestored = func() {
			c.proposeEntries(3000)
			time.Sleep(time.Second)
		}

		c.setVoterCount(1)
		c.proposeEntries(100)
		c.waitForAgreement()
		if follower.snapshotInstalls != 1 || follower.logLength() < 3000 {
			t.Errorf("%d snapshots, then %d entries", follower.snapshotInstalls, follower.logLength())
		}
	})
}

// A long log triggers a flush of the state, and the log is then cut.
func TestLongLogFlushesState(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 1)
		c.replicas[0].stop()
		c.replicas[0].opts.Keep = 20
		c.replicas[0].start()

		c.proposeEntries(100)
		time.Sleep(10 * time.Second)
		synctest.Wait() // a compaction is due at this instant, and would flush among the next proposals
		if s := c.replicas[0].Status(); s.First != 1 || c.replicas[0].machine.Durable() != 0 {
			t.Fatalf("flushed after 100 entries: %v", s)
		}

		c.proposeEntries(200)
		time.Sleep(10 * time.Second)
		if s := c.replicas[0].Status(); s.First < 200 || s.First > c.replicas[0].machine.Durable()+1 {
			t.Errorf("%v, and the state is durable up to %d", s, c.replicas[0].machine.Durable())
		}
	})
}

// The log keeps the entries after a snapshot while a follower installs it, and until the follower has received them.
// Otherwise the follower would need another snapshot, and might never finish while others write.
func TestLogIsKeptForCatchingUpFollower(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		leader, follower := c.replicas[0], c.replicas[1]
		leader.stop()
		leader.opts.Keep = 10
		leader.start()

		growAndCutLog := func() {
			t.Helper()
			c.proposeEntries(300)
			time.Sleep(10 * time.Second) // time for a flush and then a cut
		}

		growAndCutLog()
		if leader.Status().First == 1 {
			t.Fatal("the log is never cut")
		}

		follower.machine.onRestored = growAndCutLog
		c.setVoterCount(1)
		c.proposeEntries(10)
		c.waitForAgreement()
		if follower.snapshotInstalls != 1 {
			t.Errorf("%d snapshots", follower.snapshotInstalls)
		}

		growAndCutLog()
		if leader.Status().First < leader.Status().Last-250 {
			t.Errorf("the log is not cut any more: %v", leader.Status())
		}
	})
}
