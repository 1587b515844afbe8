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
		l, r := c.replicas[0], c.replicas[1]

		c.proposeEntries(5000)
		if first := l.Status().First; first != 1 {
			t.Fatalf("the log begins at %d: a snapshot would be needed anyway", first)
		}
		time.Sleep(10 * time.Second) // the leader learns the size of its state

		var seen raft.CatchUpProgress
		r.machine.onRestored = func() { seen = r.Status().CatchUp }
		c.setVoterCount(1)
		c.proposeEntries(10)
		c.waitForAgreement()

		if n := r.logLength(); r.snapshotInstalls != 1 || n > 100 {
			t.Errorf("%d snapshots, then %d entries", r.snapshotInstalls, n)
		}
		if !seen.Active || seen.Total < 5000 || seen.Done == 0 {
			t.Errorf("while it installed the snapshot it said %+v", seen)
		}
		if s := r.Status(); s.CatchUp.Active {
			t.Errorf("it is still catching up: %+v", s.CatchUp)
		}
	})
}

// A returning peer gets the missing entries if they are few, and a snapshot if they are many.
func TestReturningPeerGetsLogOrSnapshot(t *testing.T) {
	for _, c := range []struct{ missed, snapshots int }{{1000, 0}, {5000, 1}} {
		t.Run(fmt.Sprint(c.missed), func(t *testing.T) {
			runInVirtualTime(t, func(t *testing.T) {
				p := startCluster(t, 2)
				p.setVoterCount(1)
				p.waitForAgreement()

				r := p.replicas[1]
				r.kill(nil)
				p.proposeEntries(c.missed)
				r.start()
				p.waitForAgreement()
				if r.snapshotInstalls != c.snapshots {
					t.Errorf("%d snapshots after %d entries", r.snapshotInstalls, c.missed)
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
		r := c.replicas[1]
		c.proposeEntries(3000)
		r.machine.onRestored = func() {
			c.proposeEntries(3000)
			time.Sleep(time.Second)
		}

		c.setVoterCount(1)
		c.proposeEntries(100)
		c.waitForAgreement()
		if r.snapshotInstalls != 1 || r.logLength() < 3000 {
			t.Errorf("%d snapshots, then %d entries", r.snapshotInstalls, r.logLength())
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
		l, r := c.replicas[0], c.replicas[1]
		l.stop()
		l.opts.Keep = 10
		l.start()

		cut := func() {
			t.Helper()
			c.proposeEntries(300)
			time.Sleep(10 * time.Second) // time for a flush and then a cut
		}

		cut()
		if l.Status().First == 1 {
			t.Fatal("the log is never cut")
		}

		r.machine.onRestored = cut
		c.setVoterCount(1)
		c.proposeEntries(10)
		c.waitForAgreement()
		if r.snapshotInstalls != 1 {
			t.Errorf("%d snapshots", r.snapshotInstalls)
		}

		cut()
		if l.Status().First < l.Status().Last-250 {
			t.Errorf("the log is not cut any more: %v", l.Status())
		}
	})
}
