package placement

import (
	"slices"
	"testing"

	"dfs/net/cluster"
)

// Peer 1 is the writer, the emptiest and the fastest, and in maintenance.
func TestPeerInMaintenanceIsPickedOnlyForSafety(t *testing.T) {
	viewWithZone := func(zone string) cluster.View {
		v := viewOf(healthyPeer(1), healthyPeer(2), healthyPeer(3))
		v.Peers[0].InMaintenance = true
		v.Peers[0].Zone = zone
		v.Peers[0].Latency = 1
		v.Peers[1].Stored, v.Peers[2].Stored = 50*gib, 50*gib
		return v
	}

	for _, c := range []struct {
		name   string
		view   cluster.View
		copies int
		picked bool
	}{
		{"the others are enough", viewWithZone(""), 2, false},
		{"one copy", viewWithZone("garage"), 1, false},
		{"a copy would be missing", viewWithZone(""), 3, true},
		{"it is the only other zone", viewWithZone("garage"), 2, true},
		{"the data can wait", ExcludeMaintenance(viewWithZone("garage")), 3, false},
	} {
		for _, name := range []PolicyName{Balanced, LeastStored, LowestLatency, LocalFirst} {
			got, reasons, err := PolicyFor(name, seededRand(1)).Pick(c.view, c.copies, 8, nil)
			if err != nil || slices.Contains(got, peerID(1)) != c.picked ||
				(reasons[0].Filter == FilterMaintenance) == c.picked {
				t.Errorf("%s, %s: %v, %+v, %v", c.name, name, got, reasons[0], err)
			}
		}
	}
}
