// Package addr finds the addresses at which other machines reach this one, and tries the addresses of another machine.
//
// A machine has many addresses: of its network card, of a VPN, of the bridge of its containers. No program can tell
// which of them another machine reaches. So a peer advertises all of them, the most promising first, and others try
// them in turn (First).
package addr

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Max is the number of addresses that a peer advertises at most.
const Max = 8

// Interface is one network interface of this machine that is up.
type Interface struct {
	Name    string
	Addrs   []netip.Addr
	Default bool // a default route uses it
	Tunnel  bool // it connects two points, as a VPN does
	Bridge  bool // it connects other interfaces of this machine
}

// priority orders interfaces by how likely other machines reach them.
func (i Interface) priority() int {
	switch {
	case i.Default && !i.Tunnel:
		return 0
	case i.Tunnel:
		return 2
	case i.Bridge || isVirtualName(i.Name):
		return 3
	}
	return 1
}

// isVirtualName reports whether an interface has the name of one that only leads to containers or virtual machines.
func isVirtualName(name string) bool {
	return slices.ContainsFunc([]string{"docker", "br-", "virbr", "veth", "cni", "podman", "lxc", "lxd", "flannel",
		"cali", "vmnet", "vboxnet", "bridge", "vEthernet"}, func(p string) bool { return strings.HasPrefix(name, p) })
}

// Rank returns the usable addresses of all interfaces, the most promising first: those of the interface with the
// default route, of other network cards, of tunnels, and of the bridges of containers. IPv4 comes first in each class.
func Rank(ifaces []Interface) []netip.Addr {
	type rankedAddr struct {
		addr     netip.Addr
		priority int
	}

	var found []rankedAddr
	for _, i := range ifaces {
		for _, a := range i.Addrs {
			if a = a.Unmap(); a.IsGlobalUnicast() {
				found = append(found, rankedAddr{a, i.priority()})
			}
		}
	}

	slices.SortStableFunc(found, func(a, b rankedAddr) int {
		return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(a.addr.BitLen(), b.addr.BitLen()))
	})

	var addrs []netip.Addr
	for _, f := range found {
		if !slices.Contains(addrs, f.addr) {
			addrs = append(addrs, f.addr)
		}
	}
	return addrs[:min(len(addrs), Max)]
}

// LocalAddrs returns the usable addresses of this machine, the most promising first.
func LocalAddrs() []netip.Addr { return Rank(listInterfaces()) }

// ForListener returns the addresses, HOST:PORT, at which others reach a listener: its own, or one for each address in
// localAddrs if it listens on all. There is always one at least.
func ForListener(listen string, localAddrs []netip.Addr) []string {
	host, port, err := net.SplitHostPort(listen)
	ip, _ := netip.ParseAddr(host)
	if err != nil || (host != "" && !ip.IsUnspecified()) {
		return []string{listen}
	}
	var addrs []string
	for _, a := range localAddrs {
		if !ip.Is4() || a.Is4() { // 0.0.0.0 is IPv4 alone; :: is both
			addrs = append(addrs, net.JoinHostPort(a.String(), port))
		}
	}
	if len(addrs) == 0 {
		addrs = []string{net.JoinHostPort("127.0.0.1", port)}
	}
	return addrs
}

// Merge returns the addresses of all lists in order, each once, and at most Max.
func Merge(lists ...[]string) []string {
	var merged []string
	for _, list := range lists {
		for _, a := range list {
			if a != "" && len(merged) < Max && !slices.Contains(merged, a) {
				merged = append(merged, a)
			}
		}
	}
	return merged
}
