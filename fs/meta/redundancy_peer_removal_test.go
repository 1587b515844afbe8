package meta

import (
	"testing"

	"dfs/fs/extent"
	"dfs/net/cluster"
)

func TestSoleHolderAmountsCountLastReplicas(t *testing.T) {
	d := newDrive(t, 3)
	ino := d.mustApply(Create{Dir: Root, Name: "a", Type: File, Time: 1}).Inode.Ino
	oneCopy, twoCopies := d.newExtent(0, 4, 1), d.newExtent(2048, 3, 2)
	d.mustApply(Commit{Ino: ino, Extents: []extent.Extent{oneCopy, twoCopies}, End: twoCopies.End(), Synced: true})
	v := d.view()
	defer v.Close()

	for _, tc := range []struct {
		present []cluster.PeerID
		want    map[cluster.PeerID]uint64
	}{
		{d.peers, map[cluster.PeerID]uint64{d.peers[0]: 4}},
		{d.peers[:1], map[cluster.PeerID]uint64{d.peers[0]: 7}},
		{d.peers[1:], map[cluster.PeerID]uint64{d.peers[1]: 3}},
	} {
		sole, err := v.SoleHolderAmounts(tc.present)
		if err != nil || len(sole) != len(tc.want) {
			t.Errorf("%v: %v, %v", tc.present, sole, err)
		}
		for id, blocks := range tc.want {
			if sole[id].Blocks != blocks {
				t.Errorf("%s is needed for %d blocks, want %d", id.Short(), sole[id].Blocks, blocks)
			}
		}
	}
}

func TestSoleHolderAmountsCountStripesWithoutSpareShard(t *testing.T) {
	d, _, _, s := newStripedDrive(t)
	v := d.view()
	defer v.Close()
	if sole, err := v.SoleHolderAmounts(d.peers); err != nil || len(sole) != 0 {
		t.Errorf("with all shards there: %v, %v", sole, err)
	}
	present := withoutPeers(d.peers, s.Peers[:1])
	sole, err := v.SoleHolderAmounts(present)
	if err != nil || len(sole) != 2 || sole[s.Peers[1]].Blocks != 2*uint64(s.Blocks) {
		t.Errorf("with one shard away: %v, %v", sole, err)
	}
}
