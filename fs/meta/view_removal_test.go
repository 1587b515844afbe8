package meta

import (
	"testing"

	"dfs/fs/extent"
	"dfs/net/cluster"
)

func TestSoleHolderAmountsCountLastReplicas(t *testing.T) {
	d := newDrive(t, 3)
	i := d.mustApply(Create{Dir: Root, Name: "a", Type: File, Time: 1}).Inode.Ino
	alone, both := d.newExtent(0, 4, 1), d.newExtent(2048, 3, 2)
	d.mustApply(Commit{Ino: i, Extents: []extent.Extent{alone, both}, End: both.End(), Synced: true})
	v := d.view()
	defer v.Close()

	for _, c := range []struct {
		there []cluster.PeerID
		want  map[cluster.PeerID]uint64
	}{
		{d.peers, map[cluster.PeerID]uint64{d.peers[0]: 4}},
		{d.peers[:1], map[cluster.PeerID]uint64{d.peers[0]: 7}},
		{d.peers[1:], map[cluster.PeerID]uint64{d.peers[1]: 3}},
	} {
		sole, err := v.SoleHolderAmounts(c.there)
		if err != nil || len(sole) != len(c.want) {
			t.Errorf("%v: %v, %v", c.there, sole, err)
		}
		for id, blocks := range c.want {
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
	there := withoutPeers(d.peers, s.Peers[:1])
	sole, err := v.SoleHolderAmounts(there)
	if err != nil || len(sole) != 2 || sole[s.Peers[1]].Blocks != 2*uint64(s.Blocks) {
		t.Errorf("with one shard away: %v, %v", sole, err)
	}
}
