package roster

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"dfs/net/addr"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// OwnAddresses knows the addresses at which others reach this peer. It is safe for concurrent use.
type OwnAddresses struct {
	Given      string // of --advertise: HOST or HOST:PORT; it alone counts. "" none
	Listen     string // HOST:PORT
	Log        *slog.Logger
	machineIPs atomic.Pointer[[]netip.Addr]
}

// NewOwnAddresses returns the addresses of a peer that listens at listen. advertise is the value of --advertise, or "".
func NewOwnAddresses(advertise, listen string, log *slog.Logger) *OwnAddresses {
	addrs := &OwnAddresses{Given: advertise, Listen: listen, Log: log}
	own := addr.LocalAddrs()
	addrs.machineIPs.Store(&own)
	return addrs
}

// Addrs returns this peer's addresses, HOST:PORT, the most promising first; one at least.
func (a *OwnAddresses) Addrs() []string {
	return advertisedAddrs(a.Given, a.Listen, *a.machineIPs.Load())
}

// First returns the most promising address.
func (a *OwnAddresses) First() string { return a.Addrs()[0] }

// Towards returns the address for a machine that this one reaches from its address local: that one, if this peer
// advertises it.
func (a *OwnAddresses) Towards(local net.Addr) string {
	addrs := a.Addrs()
	if host, _, err := net.SplitHostPort(local.String()); err == nil {
		_, port, _ := net.SplitHostPort(addrs[0])
		if at := net.JoinHostPort(host, port); slices.Contains(addrs, at) {
			return at
		}
	}
	return addrs[0]
}

// Run notices when this machine's addresses change, until ctx ends. follow works like addr.Follow.
func (a *OwnAddresses) Run(ctx context.Context, follow func(context.Context, func([]netip.Addr))) error {
	previous := a.Addrs()
	follow(ctx, func(own []netip.Addr) {
		a.machineIPs.Store(&own)
		if current := a.Addrs(); !slices.Equal(current, previous) {
			a.Log.Info("this machine's addresses have changed", "now", strings.Join(current, " "),
				"before", strings.Join(previous, " "))
			previous = current
		}
	})
	return nil
}

// advertisedAddrs returns the addresses of a peer that listens at listen on a machine with the addresses in machineIPs.
func advertisedAddrs(advertise, listen string, machineIPs []netip.Addr) []string {
	if advertise == "" {
		return addr.ForListener(listen, machineIPs)
	}
	if _, _, err := net.SplitHostPort(advertise); err == nil {
		return []string{advertise}
	}
	_, port, _ := net.SplitHostPort(listen)
	return []string{net.JoinHostPort(strings.Trim(advertise, "[]"), port)}
}

// AddressBook knows where each member is reached, this peer included.
type AddressBook struct {
	Own    *OwnAddresses
	Roster *Roster
	Net    *peer.Net
}

// Best returns the address at which a peer answers, or else the most promising one. It returns "" if none is known.
func (a AddressBook) Best(id cluster.PeerID) string {
	if id == a.Roster.Self {
		return a.Own.First()
	}
	return firstPortable(append([]string{a.Net.DialledAddr(id)}, a.Roster.AddrsOf(id)...))
}

// firstPortable returns the first of addrs that means something on other machines, or "". A link-local address such as
// fe80::1%eth0 names an interface of this machine.
func firstPortable(addrs []string) string {
	for _, a := range addrs {
		if a != "" && !strings.Contains(a, "%") {
			return a
		}
	}
	return ""
}

// Of returns all known addresses of a peer, the most promising first.
func (a AddressBook) Of(id cluster.PeerID) []string {
	if id == a.Roster.Self {
		return a.Own.Addrs()
	}
	return a.Roster.AddrsOf(id)
}
