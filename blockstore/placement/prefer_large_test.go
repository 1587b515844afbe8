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
	var promisedAll, writtenAll int64
	for seed := range testenv.Seeds(t, 500) {
		r := seededRand(seed)
		peers := make([]cluster.Peer, 2+r.IntN(7))
		zones := 1 + r.IntN(4)
		hosts := r.IntN(2) * (1 + r.IntN(4))
		for i := range peers {
			p := healthyPeer(i + 1)
			p.Capacity = 1<<20 + r.Int64N(20<<20<<r.IntN(6))
			p.Latency = time.Duration(1+r.IntN(8)) * time.Millisecond
			p.Stored = r.Int64N(p.Capacity) * r.Int64N(2)
			p.Zone = fmt.Sprint(r.IntN(zones))
			if hosts > 0 {
				p.Host = fmt.Sprint(p.Zone, r.IntN(hosts))
			}
			p.Slow = seed%2 == 1 && r.IntN(3) == 0
			peers[i] = p
		}

		v := viewOf(peers...)
		w := Layout{
			Copies: uint8(1 + r.IntN(4)),
			Policy: PolicyNames[r.IntN(len(PolicyNames))],
			Zones:  uint8(r.IntN(4)),
		}
		if seed%5 == 0 {
			w = w.As(Redundancy{Data: 2, Parity: uint8(1 + r.IntN(2))})
		}

		promised := SpaceOf(v, w).Writable / blockstore.Size * blockstore.Size
		written := int64(0)
		policy := New(Options{Name: w.Policy, Goal: w.Goal()}, r)
		for {
			bytes := int64(largestExtent)
			if written < promised {
				bytes = min(bytes, promised-written)
			}
			if IsFull(&v, w, func(p *cluster.Peer) bool { return LacksRoom(p, bytes) }) {
				break
			}

			picked, _, err := policy.Pick(v, int(w.Replicas()), uint32(bytes/blockstore.Size), nil)
			if err != nil || len(picked) < min(int(w.Replicas()), len(peers)) {
				t.Fatalf("seed %d: the drive is not full, but %d peers take a copy: %v", seed, len(picked), err)
			}
			for _, id := range picked {
				v.Find(id).Stored += bytes
			}
			written += bytes
		}

		if written < promised {
			t.Errorf("seed %d, %v: %d bytes were promised, and %d fitted", seed, w, promised, written)
		}
		promisedAll += promised
		writtenAll += written
	}

	if promisedAll < writtenAll*3/4 {
		t.Errorf("only %d of %d bytes were promised", promisedAll, writtenAll)
	}
}
