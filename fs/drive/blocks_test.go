package drive

import (
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func TestSyncAsksEachHolderAndNamesThoseThatFail(t *testing.T) {
	good, bad := cluster.PeerID{1}, cluster.PeerID{2}
	for _, patient := range []bool{false, true} {
		stores := map[cluster.PeerID]*faulty.Store{
			good: faulty.New(mem.New()),
			bad:  faulty.New(mem.New(), faulty.Rule{Method: faulty.Sync, Err: fault.ReadOnly}),
		}
		blocks := BlockPoolAdapter{Pool: pool.New(pool.Options{
			View:  func() cluster.View { return cluster.View{} },
			Store: func(id cluster.PeerID) blockstore.Store { return stores[id] },
		})}

		locations := []placement.ExtentLocation{{Data: 1, Peers: []cluster.PeerID{good, bad}}}
		failed, err := blocks.Sync(t.Context(), locations, patient)
		syncs := stores[good].Calls(faulty.Sync)
		if err != nil || syncs != 1 || !slices.Equal(failed, []cluster.PeerID{bad}) {
			t.Errorf("patient %v: %d syncs of the good holder; %v have failed: %v", patient, syncs, failed, err)
		}
	}
}
