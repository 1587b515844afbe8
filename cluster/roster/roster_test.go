package roster

import (
	"slices"
	"strings"
	"testing"

	"dfs/net/cluster"
)

func peerID(n byte) cluster.PeerID { return cluster.PeerID{n} }

func peerIDs(ns ...byte) (ids []cluster.PeerID) {
	for _, n := range ns {
		ids = append(ids, peerID(n))
	}
	return ids
}

// A beacon tells where a member may be, and never who is one.
func TestSightingAddsAddressButNoMember(t *testing.T) {
	r := New(peerID(1), []cluster.Member{{ID: peerID(1)}, {ID: peerID(2), Addr: "old:2"}})
	r.SetReportedAddrs(peerID(2), "older:2")
	r.RecordSighting(peerID(2), []string{"new:2"})
	r.RecordSighting(peerID(3), []string{"new:3"})
	if got := r.AddrsOf(peerID(2)); !slices.Equal(got, []string{"new:2", "older:2", "old:2"}) {
		t.Errorf("a member is looked for at %v", got)
	}
	if r.IsMember(peerID(3)) || len(r.AddrsOf(peerID(3))) > 0 {
		t.Error("a beacon made a member")
	}
}

func TestRosterViewMergesMembersAndHints(t *testing.T) {
	r := New(peerID(1), nil)
	if !r.IsMember(peerID(9)) {
		t.Error("a peer that knows nobody yet refuses those who know it")
	}

	r.SetMembers(7, []cluster.Member{
		{ID: peerID(1), Addr: "a:1", Capacity: 1000},
		{ID: peerID(2), Addr: "b:2", Capacity: 1000},
		{ID: peerID(3), Addr: "c:3", Capacity: 1000},
	})
	r.SetVoters(peerIDs(1, 2))
	r.SetVoters(peerIDs(2))
	r.SetHints(map[cluster.PeerID]GossipedPeerStatus{
		peerID(1): {Seen: cluster.Dead, Stored: 5},
		peerID(2): {Seen: cluster.Alive, Stored: 6, Capacity: 5000, Load: 2},
		peerID(9): {Seen: cluster.Alive},
	})

	v := r.View()
	if len(v.Peers) != 3 || v.Index != 7 || v.Self != peerID(1) {
		t.Fatalf("%+v", v)
	}
	for _, c := range []struct {
		id       byte
		seen     cluster.State
		capacity int64
		voter    bool
	}{
		{1, cluster.Alive, 1000, false}, // the asking peer is alive
		{2, cluster.Alive, 5000, true},  // its own report of its capacity is newer than the state
		{3, cluster.Suspect, 1000, false},
	} {
		p := v.Find(peerID(c.id))
		if p.Seen != c.seen || p.Capacity != c.capacity || p.Voter != c.voter || p.Reserve != c.capacity/100 {
			t.Errorf("%d: %+v", c.id, p)
		}
	}
	if r.IsMember(peerID(9)) {
		t.Error("a hint made a member")
	}

	addrsOf := func(n byte) string { return strings.Join(r.AddrsOf(peerID(n)), " ") }
	r.SetReportedAddrs(peerID(2), "new:2", "other:2")
	if addrsOf(2) != "new:2 other:2 b:2" || addrsOf(3) != "c:3" || addrsOf(9) != "" {
		t.Errorf("%q %q %q", addrsOf(2), addrsOf(3), addrsOf(9))
	}
	r.SetReportedAddrs(peerID(2), "b:2")
	if addrsOf(2) != "b:2" {
		t.Errorf("%q", addrsOf(2))
	}

	r.SetMembers(8, []cluster.Member{{ID: peerID(1)}, {ID: peerID(2)}})
	for range leavingTicks - 1 {
		if r.Tick() || !r.IsMember(peerID(3)) {
			t.Error("a peer that was removed is cut off before it can know")
		}
	}
	if !r.Tick() || r.IsMember(peerID(3)) || r.Tick() || !r.IsMember(peerID(2)) {
		t.Error("a peer that was removed is never cut off, or another is")
	}
}
