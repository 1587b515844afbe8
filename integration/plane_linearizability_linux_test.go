package integration

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"dfs/integration/harness"
	"dfs/net/testenv"
	"dfs/sched/plane/linear"
	"dfs/sched/plane/link"
)

// Shared memory, semaphores and queues stay linearizable while one of three peers is frozen, cut off and killed in
// turn.
func TestPlaneIsLinearizable(t *testing.T) {
	harness.NeedNet(t)
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Net: true})
	rounds := 1
	if harness.Soak() {
		rounds = 50
	}
	seed := testenv.Seed(t)

	var peers []linear.PlanePeer
	for _, p := range c.Peers() {
		peers = append(peers, link.Dial(p.Data))
	}
	rng := rand.New(rand.NewPCG(seed, 0))

	for range rounds {
		histories := make([][]porcupine.Operation, len(linear.Workloads))
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for i, kind := range linear.Workloads {
			seed := rng.Uint64()
			wg.Go(func() { histories[i] = kind.Run(ctx, t, peers, seed) })
		}

		injectFaults(c, rng)
		cancel()
		wg.Wait()
		for i, kind := range linear.Workloads {
			kind.Check(t, histories[i])
		}
	}
}

// injectFaults freezes, isolates and kills a random peer, and repairs each fault.
func injectFaults(c *harness.Cluster, rng *rand.Rand) {
	holdFault := func() { <-time.After(time.Duration(1000+rng.IntN(1000)) * time.Millisecond) }
	randomPeer := func() int { return 1 + rng.IntN(3) }
	holdFault()

	p := c.Peer(randomPeer())
	p.Freeze()
	holdFault()
	p.Thaw()
	holdFault()

	c.Isolate(randomPeer())
	holdFault()
	c.Heal()

	p = c.Peer(randomPeer())
	p.Kill()
	holdFault()
	p.Restart()
}
