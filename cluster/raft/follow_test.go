package raft_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/simnet"
	"dfs/net/testenv"
)

// The leadership goes to the peer that writes most, whose changes then take half the time. It moves once a minute at
// most, and no proposal is lost or repeated.
func TestLeadershipFollowsTheBusiestWriter(t *testing.T) {
	testenv.NeedAll(t, "it takes about a second")
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		const oneWay = 10 * time.Millisecond
		c.net.SetConditions(simnet.LinkConditions{Min: oneWay, Max: oneWay})
		c.setVoterCount(3)

		ctx, cancel := context.WithCancel(t.Context())
		var loops sync.WaitGroup
		for _, r := range c.replicas {
			loops.Go(func() {
				if err := r.FollowBusiest(ctx, func(cluster.PeerID) bool { return true }); err != nil {
					t.Error(err)
				}
			})
		}
		defer loops.Wait()
		defer cancel()

		proposed := 0
		write := func(r *replica, long time.Duration) (each time.Duration) {
			began := time.Now()
			n := 0
			for ; time.Since(began) < long; n++ {
				r.mustPropose(fmt.Sprint(proposed))
				proposed++
			}
			return long / time.Duration(n)
		}

		first := c.waitForLeader()
		others := slices.DeleteFunc(slices.Clone(c.replicas), func(r *replica) bool { return r == first })
		busy, next := others[0], others[1]
		far := write(busy, 30*time.Second)
		if c.waitForLeader() != first {
			t.Error("the leadership moved within a minute")
		}

		write(busy, 50*time.Second)
		if c.waitForLeader() != busy {
			t.Fatal("the busiest writer does not lead")
		}
		near := write(busy, time.Second)
		if near > far*6/10 {
			t.Errorf("a proposal takes the leader %v, and took %v before", near, far)
		}

		began := time.Now()
		for c.waitForLeader() == busy {
			write(next, time.Second)
		}
		if d := time.Since(began); d < 40*time.Second || d > 80*time.Second {
			t.Errorf("the leadership moved again after %v", d)
		}

		if ops := c.waitForAgreement(); len(ops) != proposed {
			t.Errorf("%d ops of %d", len(ops), proposed)
		}
	})
}
