package member

import (
	"testing"

	"dfs/cluster/datadir"
	"dfs/net/cluster"
)

// New names are refused as soon as the drive depends on voters with nearly full disks, and not earlier.
func TestVotersNearlyFull(t *testing.T) {
	const ample, tight, unknown = 1 << 30, datadir.GrowReserve - 1, 0
	for _, c := range []struct {
		free []int64
		want bool
	}{
		{nil, false}, {[]int64{ample}, false}, {[]int64{tight}, true}, {[]int64{unknown}, false},
		{[]int64{ample, ample, tight}, false}, {[]int64{ample, tight, tight}, true}, {[]int64{ample, unknown, tight},
			false},
		{[]int64{tight, tight, ample, ample, ample}, false}, {[]int64{tight, tight, tight, ample, ample}, true},
	} {
		var voters []cluster.PeerID
		free := map[cluster.PeerID]int64{}
		for i, f := range c.free {
			id := cluster.PeerID{byte(i + 1)}
			voters = append(voters, id)
			free[id] = f
		}
		if got := votersNearlyFull(voters, func(id cluster.PeerID) int64 { return free[id] }); got != c.want {
			t.Errorf("%v: %v", c.free, got)
		}
	}
}
