package raft_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
	"dfs/net/simnet"
)

// restartWithMount restarts the replica with a kernel that acknowledges every change a moment later.
func (r *replica) restartWithMount(far bool) {
	const ackDelay = time.Millisecond
	r.kill(nil)
	r.opts.Mounted = true
	r.opts.Far = func(cluster.PeerID) bool { return far }
	r.opts.OnApplied = func(index uint64) {
		g := r.Group
		time.AfterFunc(ackDelay, func() { g.KernelAcked(lease.NewLogIndexSet(index, nil)) })
	}
	r.opts.OnPrepared = func(id uint64) {
		g := r.Group
		time.AfterFunc(ackDelay, func() { g.KernelAckedPrepared(id) })
	}
	r.opts.OnUnprepared = func() {}
	r.opts.OnLease = func(until time.Duration) {
		if until == 0 {
			go r.Rejoin()
		}
	}
	r.start()
}

// The clock is virtual, so the times count messages.
func TestShortcutsSaveMessageDelays(t *testing.T) {
	const oneWay = 20 * time.Millisecond
	for _, c := range []struct {
		peers, voters     int
		far               bool
		applied, released time.Duration // in multiples of oneWay
	}{
		{3, 3, false, 4, 4},
		{3, 3, true, 2, 3},
		{5, 5, true, 3, 3},
		{4, 3, true, 3, 3}, // the proposer has no vote
		{2, 1, true, 2, 2},
	} {
		t.Run(fmt.Sprintf("%d peers, %d voters, far %v", c.peers, c.voters, c.far), func(t *testing.T) {
			runInVirtualTime(t, func(t *testing.T) {
				tc := startCluster(t, c.peers)
				tc.setVoterCount(c.voters)
				for _, proposer := range tc.replicas {
					proposer.restartWithMount(c.far)
				}
				tc.net.SetConditions(simnet.LinkConditions{Min: oneWay, Max: oneWay})
				time.Sleep(10 * time.Second) // for a leader and leases

				leader := tc.waitForLeader()
				followers := slices.DeleteFunc(slices.Clone(tc.replicas), func(r *replica) bool { return r == leader })
				proposer := followers[len(followers)-1]
				for i := range 5 {
					start := time.Now()
					if _, _, err := proposer.ProposeApplied(t.Context(), 0, fmt.Append(nil, "a", i)); err != nil {
						t.Fatal(err)
					}
					applied := time.Since(start)
					time.Sleep(time.Second)

					start = time.Now()
					proposer.mustPropose(fmt.Sprint("r", i))
					if released := time.Since(start); applied/oneWay != c.applied || released/oneWay != c.released {
						t.Errorf("applied after %v, released after %v", applied, released)
					}
					time.Sleep(time.Second)
				}

				if ops := tc.waitForAgreement(); len(ops) != 10 {
					t.Errorf("ops: %q", ops)
				}
			})
		})
	}
}
