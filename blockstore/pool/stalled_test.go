package pool

import (
	"slices"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

// The disk of peer 1 stalls for three seconds. A sync waits for it only if no other peer has the bytes.
func TestSyncWaitsForStalledDiskOnlyWithoutOtherCopy(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const stall = 3 * time.Second
		r := newFixture(2, 1)
		r.stores[1].setHook(delayOp("sync", stall))
		r.peers[1].Stalled = true
		r.silent.Store(true)
		both := placement.ExtentLocation{Data: 1, Peers: r.ids}
		alone := placement.ExtentLocation{Data: 1, Peers: r.ids[1:]}

		began := time.Now()
		failed, err := r.SyncLocations(t.Context(), []placement.ExtentLocation{both})
		if err != nil || !slices.Equal(failed, []cluster.PeerID{r.ids[1]}) || time.Since(began) > 0 {
			t.Errorf("two replicas: %v, %v after %v", failed, err, time.Since(began))
		}

		failed, err = r.SyncLocations(t.Context(), []placement.ExtentLocation{both, alone})
		if err != nil || len(failed) > 0 || time.Since(began) != stall {
			t.Errorf("one replica: %v, %v after %v", failed, err, time.Since(began))
		}
	})
}
