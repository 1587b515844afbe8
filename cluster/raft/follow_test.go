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
		proposeFor := func(r *replica, duration time.Duration) (latency time.Duration) {
			start := time.Now()
			n := 0
			for ; time.Since(start) < duration; n++ {
				r.mustPropose(fmt.Sprint(proposed))
				proposed++
			}
			return duration / time.Duration(n)
		}

		firstLeader := c.waitForLeader()
		others := slices.DeleteFunc(slices.Clone(c.replicas), func(r *replica) bool { return r == firstLeader })
		busiest, nextBusiest := others[0], others[1]
		followerLatency := proposeFor(busiest, 30*time.Second)
		if c.waitForLeader() != firstLeader {
			t.Error("the leadership moved within a minute")
		}

		proposeFor(busiest, 50*time.Second)
		if c.waitForLeader() != busiest {
			t.Fatal("the busiest writer does not lead")
		}
		leaderLatency := proposeFor(busiest, time.Second)
		if leaderLatency > followerLatency*6/10 {
			t.Errorf("a proposal takes the leader %v, and took %v before", leaderLatency, followerLatency)
		}

		start := time.Now()
		for c.waitForLeader() == busiest {
			proposeFor(nextBusiest, time.Second)
		}
		if d := time.Since(start); d < 40*time.Second || d > 80*time.Second {
			t.Errorf("the leadership moved again after %v", d)
		}

		if ops := c.waitForAgreement(); len(ops) != proposed {
			t.Errorf("%d ops of %d", len(ops), proposed)
		}
	})
}
