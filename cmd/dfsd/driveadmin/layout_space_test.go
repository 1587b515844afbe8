package driveadmin

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/net/cluster"
)

func TestRaiseIsRefusedOnlyIfItCertainlyDoesNotFit(t *testing.T) {
	const gib = 1 << 30
	ids := []cluster.PeerID{{1}, {2}, {3}}
	thirdReplica := func(bytes int64) []placement.RepairSpaceDemand {
		return []placement.RepairSpaceDemand{{Bytes: bytes, From: ids[:2], To: ids[2:], Pieces: 1, Growth: 1}}
	}

	for name, c := range map[string]struct {
		raise        replicaRaise
		thirdOffline bool
		want         string
	}{
		"enough space":           {raise: replicaRaise{demands: thirdReplica(9 * gib)}, want: admin.FitsYes},
		"only holders have room": {raise: replicaRaise{demands: thirdReplica(11 * gib)}, want: admin.FitsNo},
		"no data":                {raise: replicaRaise{pendingRepairs: thirdReplica(11 * gib)}, want: admin.FitsYes},
		"unlisted directories":   {raise: replicaRaise{unlistedDirs: 1}, want: admin.FitsUnknown},
		"offline receiver": {
			raise:        replicaRaise{demands: thirdReplica(11 * gib)},
			thirdOffline: true,
			want:         admin.FitsUnknown,
		},
		"other repairs": {
			raise: replicaRaise{demands: thirdReplica(6 * gib), pendingRepairs: thirdReplica(6 * gib)},
			want:  admin.FitsUnknown,
		},
	} {
		var members cluster.View
		for i, capacity := range []int64{100 * gib, 100 * gib, 10 * gib} {
			p := cluster.Peer{Seen: cluster.Alive}
			p.ID = ids[i]
			p.State = cluster.Alive
			p.Capacity = capacity
			members.Peers = append(members.Peers, p)
		}
		if c.thirdOffline {
			members.Peers[2].Seen = cluster.Dead
		}

		got := c.raise.judge(members)

		if got.Fits != c.want || (got.Warning == "") != (c.want == admin.FitsYes) {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}
