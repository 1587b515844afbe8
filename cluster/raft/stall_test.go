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
	ids             sync.Map
	peersStalledToo atomic.Bool
}

func (s *fakeStalls) Stalled(id cluster.PeerID) bool { _, stalled := s.ids.Load(id); return stalled }
func (s *fakeStalls) LogStalled() bool               { return false }
func (s *fakeStalls) PeersStalledToo() bool          { return s.peersStalledToo.Load() }

// Two of five voters have stalled disks. The leadership goes to a third one, and not back and forth between the two.
func TestStalledLeaderHandsOverToHealthyVoter(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 5)
		c.setVoterCount(5)
		var stalls fakeStalls
		for _, r := range c.replicas {
			r.kill(nil)
			r.opts.Stalls = &stalls
			r.start()
		}

		c.waitForAgreement()
		leader := c.waitForLeader()
		term := leader.Status().Term
		others := slices.DeleteFunc(slices.Clone(c.replicas), func(r *replica) bool { return r == leader })

		stalls.ids.Store(others[3].id, true) // the leader would pick this one among equal logs
		stalls.ids.Store(leader.id, true)
		time.Sleep(10 * time.Second)
		if s := c.waitForLeader().Status(); stalls.Stalled(s.Self) || s.Term != term+1 {
			t.Errorf("after term %d of %s: %v", term, leader.id.Short(), s)
		}
	})
}

// All disks take seconds for a sync, and the leader's takes longest. An election would only add to the wait.
func TestSlowDisksKeepTheirLeader(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		c.waitForAgreement()
		leader := c.waitForLeader()
		term := leader.Status().Term

		for _, r := range c.replicas {
			syncTime := 2500 * time.Millisecond
			if r == leader {
				syncTime = 4 * time.Second
			}
			r.diskFault = func(op disktest.Op, _ string) error {
				if op == disktest.Sync {
					time.Sleep(syncTime)
				}
				return nil
			}
		}

		for i := range 3 {
			leader.mustPropose(fmt.Sprint(i))
		}
		if s := leader.Status(); !s.Leading || s.Term != term {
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
		var stalls fakeStalls
		for _, r := range c.replicas {
			r.kill(nil)
			r.opts.Stalls = &stalls
			r.start()
		}

		c.waitForAgreement()
		leader := c.waitForLeader()
		term := leader.Status().Term
		resumed := make(chan struct{})
		defer close(resumed)
		leader.diskFault = func(op disktest.Op, _ string) error {
			if op == disktest.Sync {
				<-resumed
			}
			return nil
		}

		stalls.peersStalledToo.Store(true)
		go leader.Propose(t.Context(), []byte("late"))
		time.Sleep(time.Minute)
		if s := leader.Status(); !s.Leading || s.Term != term {
			t.Fatalf("after term %d: %v", term, s)
		}

		stalls.peersStalledToo.Store(false)
		time.Sleep(5 * time.Second)
		if s := c.waitForLeader().Status(); s.Self == leader.id {
			t.Errorf("the leader stays although only its disk hangs: %v", s)
		}
	})
}
