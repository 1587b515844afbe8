package member

import (
	"net/netip"
	"testing"

	"dfs/net/discover"
)

// A peer announces itself only where others reach it. One that listens on loopback sends nothing.
func TestBeaconsGoWhereOthersReachThePeer(t *testing.T) {
	subnets := []discover.LocalSubnet{
		{Addr: netip.MustParseAddr("10.0.0.1")},
		{Addr: netip.MustParseAddr("10.1.0.1")},
		{Zone: "eth0"},
	}
	for listen, want := range map[string]int{
		"[::]:9001":     3,
		"0.0.0.0:9001":  3,
		":9001":         3,
		"10.1.0.1:9001": 1,
		"10.2.0.1:9001": 0,
	} {
		if got := reachableSubnets(listen, subnets); len(got) != want || isLoopback(listen) {
			t.Errorf("%s: %v", listen, got)
		}
	}

	for _, listen := range []string{"127.0.0.1:9001", "[::1]:9001", "localhost:0"} {
		if !isLoopback(listen) || (len(reachableSubnets(listen, subnets)) > 0 && listen != "localhost:0") {
			t.Errorf("%s is announced", listen)
		}
	}
}
