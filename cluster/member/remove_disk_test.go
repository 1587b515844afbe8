package member

import (
	"testing"

	"dfs/cluster/roster"
	"dfs/net/cluster"
)

// While the maps count the copies on a missing disk, a member that seems to have only second copies must stay.
func TestRemovalWaitsForMissingDisk(t *testing.T) {
	const trouble = "disk /b is missing"
	nas, other := cluster.PeerID{1}, cluster.PeerID{2}
	v := cluster.NewView(nas, 1, []cluster.Peer{
		{Member: cluster.Member{ID: nas, Name: "nas"}},
		{Member: cluster.Member{ID: other}},
	})
	for _, c := range []struct {
		hints       roster.GossipedPeerStatus
		removed     cluster.PeerID
		heldExtents uint64
		mustWait    bool
	}{
		{roster.GossipedPeerStatus{DiskTrouble: trouble, Surveying: true}, other, 1, true},
		{roster.GossipedPeerStatus{DiskTrouble: trouble, Bad: 1}, other, 1, true},
		{roster.GossipedPeerStatus{DiskTrouble: trouble}, other, 1, false}, // the maps are right again
		{roster.GossipedPeerStatus{DiskTrouble: trouble, Surveying: true}, other, 0, false},
		{roster.GossipedPeerStatus{DiskTrouble: trouble, Surveying: true}, nas, 1, false},
	} {
		got := describeMissingDisk(v, map[cluster.PeerID]roster.GossipedPeerStatus{nas: c.hints}, c.removed,
			RemovalDataRisk{Held: ExtentTotals{Extents: c.heldExtents}})
		if (got != "") != c.mustWait {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// A peer that started without its block files is named in the maps until its survey has found that.
func TestRemovalWaitsForSurvey(t *testing.T) {
	started, other := cluster.PeerID{1}, cluster.PeerID{2}
	v := cluster.NewView(started, 1, []cluster.Peer{
		{Member: cluster.Member{ID: started}},
		{Member: cluster.Member{ID: other}},
	})
	for bits := range 8 {
		surveying, holdsData, removesItself := bits&1 != 0, bits&2 != 0, bits&4 != 0
		removed := other
		risk := RemovalDataRisk{}
		if removesItself {
			removed = started
		}
		if holdsData {
			risk.Held.Extents = 1
		}

		got := awaitsSurvey(v, map[cluster.PeerID]roster.GossipedPeerStatus{started: {Surveying: surveying}},
			removed, risk)
		if got != (surveying && holdsData && !removesItself) {
			t.Errorf("surveying %v, holds %v, itself %v: %v", surveying, holdsData, removesItself, got)
		}
	}
}
