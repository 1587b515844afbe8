package repair_test

import (
	"context"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
)

// The off-site peer loses a replica during each of the three waits for its log in turn. The last round loses none.
func TestFarStateIsIncompleteIfCopyIsWithdrawnMeanwhile(t *testing.T) {
	for lossDuringWait, wantComplete := range []bool{false, false, false, true} {
		r := newRig(t, 2)
		ino := r.createFile("f", placement.Layout{Copies: 2})
		farPeer := r.ids[1]
		r.mustWrite(ino, 0, testBlocks(8, 1))
		r.settle()
		r.applyFact(state.SetMember{ID: farPeer, Mask: state.SetCopyLater, CopyLater: int64(time.Hour)})
		r.mustApply(meta.TakeFarState{Time: 1})

		waits := 0
		awaitLog := func(context.Context, uint64, func([]cluster.PeerID) bool) (bool, error) {
			if waits == lossDuringWait {
				near := r.extents(ino)
				near[0].Location.Peers = r.ids[:1]
				r.mustApply(meta.ReplaceExtents{Ino: ino, Old: r.extents(ino), New: near})
			}
			waits++
			return true, nil
		}

		jobs := repair.NewJobs(r.Repairer, repair.ClusterHooks{AwaitLogReplicas: awaitLog})
		if err := repair.RecordSnapshotArrival(jobs, ctx, farPeer); err != nil {
			t.Fatal(err)
		}
		if f, err := r.metaView().FarStates(); err != nil || f.Newest().IsCompleteOn(farPeer) != wantComplete {
			t.Errorf("a loss in wait %d: %+v, %v", lossDuringWait, f, err)
		}
	}
}
