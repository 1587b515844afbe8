package placement

import (
	"testing"

	"dfs/net/cluster"
)

func TestSharedDiskCountsOnce(t *testing.T) {
	volume := func(id uint64, room int64) cluster.Volume {
		return cluster.Volume{ID: id, Room: room * gib, Left: 90 * gib}
	}
	for _, c := range []struct {
		name    string
		volumes []cluster.Volumes
		away    int
		want    int64
	}{
		{"one disk", []cluster.Volumes{{volume(1, 80)}, {volume(1, 80)}, {volume(1, 80)}}, 0, 45},
		{"one peer is away", []cluster.Volumes{{volume(1, 80)}, {volume(1, 80)}, {volume(1, 80)}}, 1, 45},
		{"equal disks", []cluster.Volumes{{volume(1, 80)}, {volume(2, 80)}, {volume(3, 80)}}, 0, 120},
		{"unknown disks", []cluster.Volumes{{volume(0, 80)}, {volume(0, 80)}}, 0, 80},
		{"small limits", []cluster.Volumes{{volume(1, 10)}, {volume(1, 10)}}, 0, 10},
		{"one small limit", []cluster.Volumes{{volume(1, 80)}, {volume(1, 80)}, {volume(1, 2)}}, 0, 45},
		{"further disks", []cluster.Volumes{{volume(1, 80), volume(2, 50)}, {volume(3, 50), volume(1, 80)}}, 0, 95},
	} {
		var peers []cluster.Peer
		for i, volumes := range c.volumes {
			p := healthyPeer(i + 1)
			p.Volumes = volumes
			p.Capacity = p.Reserve + volumes[0].Room + volumes[1].Room
			if i < c.away {
				p.Seen = cluster.Dead
			}
			peers = append(peers, p)
		}
		if got := SpaceOf(viewOf(peers...), Layout{}).Free; got > c.want*gib || got < (c.want-1)*gib {
			t.Errorf("%s: %s are free, want %d GiB", c.name, cluster.FormatBytes(got), c.want)
		}
	}
}
