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
		fx := newFixture(2, 1)
		fx.stores[1].setHook(delayOp("sync", stall))
		fx.peers[1].Stalled = true
		fx.silent.Store(true)
		onBothPeers := placement.ExtentLocation{Data: 1, Peers: fx.ids}
		onStalledPeer := placement.ExtentLocation{Data: 1, Peers: fx.ids[1:]}

		start := time.Now()
		failed, err := fx.SyncLocations(t.Context(), []placement.ExtentLocation{onBothPeers})
		if err != nil || !slices.Equal(failed, []cluster.PeerID{fx.ids[1]}) || time.Since(start) > 0 {
			t.Errorf("two replicas: %v, %v after %v", failed, err, time.Since(start))
		}

		failed, err = fx.SyncLocations(t.Context(), []placement.ExtentLocation{onBothPeers, onStalledPeer})
		if err != nil || len(failed) > 0 || time.Since(start) != stall {
			t.Errorf("one replica: %v, %v after %v", failed, err, time.Since(start))
		}
	})
}
