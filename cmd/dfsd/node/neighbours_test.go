package node

import (
	"net/netip"
	"slices"
	"testing"

	"dfs/cluster"
	"dfs/net/discover"
)

// A peer announces itself only where others reach it. One that listens on loopback sends nothing.
func TestBeaconsGoWhereOthersReachThePeer(t *testing.T) {
	all := []discover.Network{{Addr: netip.MustParseAddr("10.0.0.1")}, {Addr: netip.MustParseAddr("10.1.0.1")},
		{Zone: "eth0"}}
	for listen, want := range map[string]int{"[::]:9001": 3, "0.0.0.0:9001": 3, ":9001": 3, "10.1.0.1:9001": 1,
		"10.2.0.1:9001": 0} {
		if got := reachedFrom(listen, all); len(got) != want || onLoopback(listen) {
			t.Errorf("%s: %v", listen, got)
		}
	}
	for _, listen := range []string{"127.0.0.1:9001", "[::1]:9001", "localhost:0"} {
		if !onLoopback(listen) || len(reachedFrom(listen, all)) > 0 && listen != "localhost:0" {
			t.Errorf("%s is announced", listen)
		}
	}
}

// A beacon tells where a member may be, and never who is one.
func TestSightings(t *testing.T) {
	r := newRoster(pid(1), []cluster.Member{{ID: pid(1)}, {ID: pid(2), Addr: "old:2"}})
	r.found(pid(2), "older:2")
	r.recordBeacon(pid(2), []string{"new:2"})
	r.recordBeacon(pid(3), []string{"new:3"})
	if got := r.addrsOf(pid(2)); !slices.Equal(got, []string{"new:2", "older:2", "old:2"}) {
		t.Errorf("a member is looked for at %v", got)
	}
	if r.isMember(pid(3)) || len(r.addrsOf(pid(3))) > 0 {
		t.Error("a beacon made a member")
	}
}
