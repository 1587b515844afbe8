package raft_test

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/net/cluster"
)

// fakeStalls is a set of peers with stalled disks.
type fakeStalls struct {
	ids    sync.Map
	shared atomic.Bool
}

func (s *fakeStalls) Stalled(id cluster.PeerID) bool { _, is := s.ids.Load(id); return is }
func (s *fakeStalls) LogStalled() bool               { return false }
func (s *fakeStalls) Shared() bool                   { return s.shared.Load() }

// Two of five voters have stalled disks. The leadership goes to a third one, and not back and forth between the two.
func TestStalledLeaderHandsOverToHealthyVoter(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 5)
		c.setVoterCount(5)
		var sick fakeStalls
		for _, r := range c.replicas {
			r.kill(nil)
			r.opts.Stalls = &sick
			r.start()
		}

		c.waitForAgreement()
		l := c.waitForLeader()
		term := l.Status().Term
		others := slices.DeleteFunc(slices.Clone(c.replicas), func(r *replica) bool { return r == l })

		sick.ids.Store(others[3].id, true) // among equal logs the choice would fall on it
		sick.ids.Store(l.id, true)
		time.Sleep(10 * time.Second)
		if s := c.waitForLeader().Status(); sick.Stalled(s.Self) || s.Term != term+1 {
			t.Errorf("after term %d of %s: %v", term, l.id.Short(), s)
		}
	})
}

// All disks take seconds for a sync, and the leader's takes longest. An election would only add to the wait.
func TestSlowDisksKeepTheirLeader(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		c.waitForAgreement()
		l := c.waitForLeader()
		term := l.Status().Term

		for _, r := range c.replicas {
			takes := 2500 * time.Millisecond
			if r == l {
				takes = 4 * time.Second
			}
			r.diskFault = func(op disktest.Op, _ string) error {
				if op == disktest.Sync {
					time.Sleep(takes)
				}
				return nil
			}
		}

		for i := range 3 {
			l.mustPropose(fmt.Sprint(i))
		}
		if s := l.Status(); !s.Leading || s.Term != term {
			t.Errorf("after term %d: %v", term, s)
		}
	})
}

// A common disk stalls after the followers have written an entry, and before the leader has. The leader stays while
// the other disks hang too, and hands over once only its own does.
func TestLeaderStaysWhileAllDisksHang(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		var sick fakeStalls
		for _, r := range c.replicas {
			r.kill(nil)
			r.opts.Stalls = &sick
			r.start()
		}

		c.waitForAgreement()
		l := c.waitForLeader()
		term := l.Status().Term
		thaw := make(chan struct{})
		defer close(thaw)
		l.diskFault = func(op disktest.Op, _ string) error {
			if op == disktest.Sync {
				<-thaw
			}
			return nil
		}

		sick.shared.Store(true)
		go l.Propose(t.Context(), []byte("late"))
		time.Sleep(time.Minute)
		if s := l.Status(); !s.Leading || s.Term != term {
			t.Fatalf("after term %d: %v", term, s)
		}

		sick.shared.Store(false)
		time.Sleep(5 * time.Second)
		if s := c.waitForLeader().Status(); s.Self == l.id {
			t.Errorf("the leader stays although only its disk hangs: %v", s)
		}
	})
}
