package placement

import (
	"fmt"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

// The policy fills random clusters with the largest extents. Everything that df has promised fits.
func TestPromisedSpaceCanBeWritten(t *testing.T) {
	var promisedTotal, writtenTotal int64
	for seed := range testenv.Seeds(t, 500) {
		rng := seededRand(seed)
		peers := make([]cluster.Peer, 2+rng.IntN(7))
		zones := 1 + rng.IntN(4)
		hosts := rng.IntN(2) * (1 + rng.IntN(4))
		for i := range peers {
			p := healthyPeer(i + 1)
			p.Capacity = 1<<20 + rng.Int64N(20<<20<<rng.IntN(6))
			p.Latency = time.Duration(1+rng.IntN(8)) * time.Millisecond
			p.Stored = rng.Int64N(p.Capacity) * rng.Int64N(2)
			p.Zone = fmt.Sprint(rng.IntN(zones))
			if hosts > 0 {
				p.Host = fmt.Sprint(p.Zone, rng.IntN(hosts))
			}
			p.Slow = seed%2 == 1 && rng.IntN(3) == 0
			peers[i] = p
		}

		view := viewOf(peers...)
		layout := Layout{
			Copies: uint8(1 + rng.IntN(4)),
			Policy: PolicyNames[rng.IntN(len(PolicyNames))],
			Zones:  uint8(rng.IntN(4)),
		}
		if seed%5 == 0 {
			layout = layout.As(Redundancy{Data: 2, Parity: uint8(1 + rng.IntN(2))})
		}

		promised := SpaceOf(view, layout).Writable / blockstore.Size * blockstore.Size
		written := int64(0)
		policy := New(Options{Name: layout.Policy, Goal: layout.Goal()}, rng)
		for {
			bytes := int64(largestExtent)
			if written < promised {
				bytes = min(bytes, promised-written)
			}
			if IsFull(&view, layout, func(p *cluster.Peer) bool { return LacksRoom(p, bytes) }) {
				break
			}

			picked, _, err := policy.Pick(view, int(layout.Replicas()), uint32(bytes/blockstore.Size), nil)
			if err != nil || len(picked) < min(int(layout.Replicas()), len(peers)) {
				t.Fatalf("seed %d: the drive is not full, but %d peers take a copy: %v", seed, len(picked), err)
			}
			for _, id := range picked {
				view.Find(id).Stored += bytes
			}
			written += bytes
		}

		if written < promised {
			t.Errorf("seed %d, %v: %d bytes were promised, and %d fitted", seed, layout, promised, written)
		}
		promisedTotal += promised
		writtenTotal += written
	}

	if promisedTotal < writtenTotal*3/4 {
		t.Errorf("only %d of %d bytes were promised", promisedTotal, writtenTotal)
	}
}
