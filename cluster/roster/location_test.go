package roster

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"
)

func TestAdvertisedAddressesFollowFlagAndListener(t *testing.T) {
	machineIPs := []netip.Addr{netip.MustParseAddr("192.168.1.5"), netip.MustParseAddr("172.17.0.1")}
	for _, c := range []struct {
		flag, listen string
		want         []string
	}{
		{"", "[::]:9001", []string{"192.168.1.5:9001", "172.17.0.1:9001"}},
		{"", "10.0.0.1:9001", []string{"10.0.0.1:9001"}},
		{"nas.example", "[::]:9001", []string{"nas.example:9001"}},
		{"nas.example:80", "[::]:9001", []string{"nas.example:80"}},
		{"[fd00::1]", "[::]:9001", []string{"[fd00::1]:9001"}},
		{"fd00::1", "[::]:9001", []string{"[fd00::1]:9001"}},
	} {
		if got := advertisedAddrs(c.flag, c.listen, machineIPs); !slices.Equal(got, c.want) {
			t.Errorf("%q, listening at %s: %v, want %v", c.flag, c.listen, got, c.want)
		}
	}

	addrs := NewOwnAddresses("", "[::]:9001", slog.New(slog.DiscardHandler))
	addrs.machineIPs.Store(&machineIPs)
	for from, want := range map[string]string{"172.17.0.1": "172.17.0.1:9001", "127.0.0.1": "192.168.1.5:9001"} {
		if got := addrs.Towards(&net.TCPAddr{IP: net.ParseIP(from), Port: 40000}); got != want {
			t.Errorf("a member reached from %s is told %s, want %s", from, got, want)
		}
	}
}

func TestLinkLocalAddressesAreNotPassedOn(t *testing.T) {
	if got := firstPortable([]string{"", "[fe80::1%eth0]:9001", "10.9.0.1:9001"}); got != "10.9.0.1:9001" {
		t.Errorf("got %q", got)
	}
}
