package raft_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/raft"
	"dfs/net/testenv"
)

// propose makes the first replica propose that many entries, one after another.
func (c *peers) propose(entries int) {
	c.Helper()
	for range entries {
		c.all[0].mustPropose("x")
	}
}

// received returns the number of log entries that a replica has.
func (r *replica) received() int {
	s := r.Status()
	return int(s.Last + 1 - s.First)
}

// A joining peer gets a snapshot and the end of the log, not the whole history.
func TestJoiningPeerGetsCheaperSnapshot(t *testing.T) {
	testenv.NeedAll(t, "it takes about a second")
	inBubble(t, func(t *testing.T) {
		c := newPeers(t, 2)
		l, r := c.all[0], c.all[1]

		c.propose(5000)
		if first := l.Status().First; first != 1 {
			t.Fatalf("the log begins at %d: a snapshot would be needed anyway", first)
		}
		time.Sleep(10 * time.Second) // the leader learns the size of its state

		var seen raft.CatchUpProgress
		r.machine.restored = func() { seen = r.Status().CatchUp }
		c.members(1)
		c.propose(10)
		c.agree()

		if n := r.received(); r.resets != 1 || n > 100 {
			t.Errorf("%d snapshots, then %d entries", r.resets, n)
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
			inBubble(t, func(t *testing.T) {
				p := newPeers(t, 2)
				p.members(1)
				p.agree()

				r := p.all[1]
				r.kill(nil)
				p.propose(c.missed)
				r.start()
				p.agree()
				if r.resets != c.snapshots {
					t.Errorf("%d snapshots after %d entries", r.resets, c.missed)
				}
			})
		})
	}
}

// While a follower installs a snapshot, the log may grow by more than a snapshot's weight. The follower must not get
// a second snapshot for that.
func TestBusyLogSendsOneSnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newPeers(t, 2)
		r := c.all[1]
		c.propose(3000)
		r.machine.restored = func() {
			c.propose(3000)
			time.Sleep(time.Second)
		}

		c.members(1)
		c.propose(100)
		c.agree()
		if r.resets != 1 || r.received() < 3000 {
			t.Errorf("%d snapshots, then %d entries", r.resets, r.received())
		}
	})
}

// A long log triggers a flush of the state, and the log is then cut.
func TestLongLogFlushesState(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newPeers(t, 1)
		c.all[0].stop()
		c.all[0].opts.Keep = 20
		c.all[0].start()

		c.propose(100)
		time.Sleep(10 * time.Second)
		synctest.Wait() // a compaction is due at this instant, and would flush among the next proposals
		if s := c.all[0].Status(); s.First != 1 || c.all[0].machine.Durable() != 0 {
			t.Fatalf("flushed after 100 entries: %v", s)
		}

		c.propose(200)
		time.Sleep(10 * time.Second)
		if s := c.all[0].Status(); s.First < 200 || s.First > c.all[0].machine.Durable()+1 {
			t.Errorf("%v, and the state is durable up to %d", s, c.all[0].machine.Durable())
		}
	})
}

// The log keeps the entries after a snapshot while a follower installs it, and until the follower has received them.
// Otherwise the follower would need another snapshot, and might never finish while others write.
func TestLogIsKeptForCatchingUpFollower(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newPeers(t, 2)
		l, r := c.all[0], c.all[1]
		l.stop()
		l.opts.Keep = 10
		l.start()

		cut := func() {
			t.Helper()
			c.propose(300)
			time.Sleep(10 * time.Second) // time for a flush and then a cut
		}

		cut()
		if l.Status().First == 1 {
			t.Fatal("the log is never cut")
		}

		r.machine.restored = cut
		c.members(1)
		c.propose(10)
		c.agree()
		if r.resets != 1 {
			t.Errorf("%d snapshots", r.resets)
		}

		cut()
		if l.Status().First < l.Status().Last-250 {
			t.Errorf("the log is not cut any more: %v", l.Status())
		}
	})
}
