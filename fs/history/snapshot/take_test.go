package snapshot

import (
	"context"
	"testing"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

// onePeer reaches the only peer of a rig.
type onePeer struct{ noMounts }

func (onePeer) ForEachPeer(
	ctx context.Context, all []cluster.PeerID, fn func(context.Context, cluster.PeerID) error,
) []error {
	return []error{fn(ctx, all[0])}
}

func TestBytesAreSyncedBeforeTheirSnapshotExists(t *testing.T) {
	taker := newRig(t).Taker
	synced := false
	taker.Mounts = onePeer{}
	taker.Sync = func(context.Context, []cluster.PeerID) error { synced = true; return nil }
	_, err := taker.Take(t.Context(), func(*meta.StateView) (meta.TakeSnapshot, error) {
		if !synced {
			t.Error("a power cut could take bytes of the snapshot")
		}
		return meta.TakeSnapshot{Dir: meta.Root, Name: "s"}, nil
	})
	if err != nil {
		t.Error(err)
	}
}
