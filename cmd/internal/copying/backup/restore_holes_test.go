package backup

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
)

func TestRoomForFilesFollowsTheirLayouts(t *testing.T) {
	var standard placement.Layout
	single := placement.Layout{Copies: 1}
	triple := placement.Layout{Copies: 3}
	striped := placement.Layout{Data: 2, Parity: 1}

	for _, tc := range []struct {
		name       string
		disks      []int64
		free, used int64
		files      map[placement.Layout]int64
		resumed    bool
		want       int64
	}{
		{"the top's layout", []int64{900, 100}, 100, 50, map[placement.Layout]int64{standard: 1}, false, 100},
		{"resumed", []int64{150, 150}, 100, 50, map[placement.Layout]int64{standard: 1}, true, 150},
		{"while converting", []int64{200, 200, 200}, 10, 200, map[placement.Layout]int64{striped: 1}, true, 400},
		{"one copy on unequal disks", []int64{900, 100}, 100, 0, map[placement.Layout]int64{single: 1}, false, 1000},
		{"stripes", []int64{200, 200, 200}, 300, 0, map[placement.Layout]int64{striped: 1}, false, 400},
		{"too few peers for stripes", []int64{200, 200}, 200, 0, map[placement.Layout]int64{striped: 1}, false, 200},
		{"too few peers for copies", []int64{200}, 200, 0, map[placement.Layout]int64{triple: 1}, false, 200},
		{"a mix", []int64{200, 200, 200}, 300, 0, map[placement.Layout]int64{standard: 1, triple: 1}, false, 240},
	} {
		st := admin.Status{Space: &admin.SpaceStatus{FreeBytes: tc.free, UsedBytes: tc.used}}
		st.Peers = []admin.PeerStatus{{NoStore: true, CapacityBytes: 5000}}
		for _, bytes := range tc.disks {
			st.Peers = append(st.Peers, admin.PeerStatus{CapacityBytes: bytes})
		}

		if got := roomForFiles(st, standard, tc.files, tc.resumed); got != tc.want {
			t.Errorf("%s: room for %d bytes, want %d", tc.name, got, tc.want)
		}
	}
}
