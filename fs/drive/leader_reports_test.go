package drive

import (
	"testing"

	"dfs/cluster"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

func TestRemovedFilesDoNotWaitForAnAbsentPeerThatStoresNothing(t *testing.T) {
	for bits := range 8 {
		noStore, away, long := bits&1 != 0, bits&2 != 0, bits&4 != 0
		p := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{1}, NoStore: noStore}}
		if away {
			p.Seen = cluster.Dead
		}
		reports := []repair.PeerReport{{Peer: p.ID, Session: 7, Acked: 5, Held: []meta.Ino{9}}}
		got := withoutWaiting(reports, &cluster.View{Peers: []cluster.Peer{p}}, func(uint64) bool { return long })[0]
		if current := got.Acked > 5; current != (noStore && away && long) || len(got.Held) != 1 {
			t.Errorf("no store %v, away %v, for long %v: %+v", noStore, away, long, got)
		}
	}
}
