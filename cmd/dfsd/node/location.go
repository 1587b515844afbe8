package node

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"dfs/cluster"
	"dfs/net/addr"
	"dfs/net/peer"
)

// location knows the addresses at which others reach this peer. It is safe for concurrent use.
type location struct {
	given  string // of --advertise: HOST or HOST:PORT; it alone counts. "" none
	listen string // HOST:PORT
	log    *slog.Logger
	own    atomic.Pointer[[]netip.Addr]
}

func newLocation(given, listen string, log *slog.Logger) *location {
	l := &location{given: given, listen: listen, log: log}
	own := addr.Own()
	l.own.Store(&own)
	return l
}

// addrs returns this peer's addresses, HOST:PORT, the most promising first; one at least.
func (l *location) addrs() []string { return advertise(l.given, l.listen, *l.own.Load()) }

// first returns the most promising address.
func (l *location) first() string { return l.addrs()[0] }

// towards returns the address for a machine that this one reaches from its address local: that one, if this peer
// advertises it.
func (l *location) towards(local net.Addr) string {
	all := l.addrs()
	if host, _, err := net.SplitHostPort(local.String()); err == nil {
		_, port, _ := net.SplitHostPort(all[0])
		if at := net.JoinHostPort(host, port); slices.Contains(all, at) {
			return at
		}
	}
	return all[0]
}

// run notices when this machine's addresses change, until ctx ends.
func (l *location) run(ctx context.Context) error {
	was := l.addrs()
	addr.Follow(ctx, func(own []netip.Addr) {
		l.own.Store(&own)
		if now := l.addrs(); !slices.Equal(now, was) {
			l.log.Info("this machine's addresses have changed", "now", strings.Join(now, " "),
				"before", strings.Join(was, " "))
			was = now
		}
	})
	return nil
}

// advertise returns the addresses of a peer that listens at listen on a machine with the addresses in "own".
func advertise(given, listen string, own []netip.Addr) []string {
	if given == "" {
		return addr.Of(listen, own)
	}
	if _, _, err := net.SplitHostPort(given); err == nil {
		return []string{given}
	}
	_, port, _ := net.SplitHostPort(listen)
	return []string{net.JoinHostPort(strings.Trim(given, "[]"), port)}
}

// addresses knows where each member is reached, this peer included.
type addresses struct {
	own    *location
	roster *roster
	net    *peer.Net
}

// best returns the address at which a peer answers, or else the most promising one. It returns "" if none is known.
func (a addresses) best(id cluster.PeerID) string {
	if id == a.roster.self {
		return a.own.first()
	}
	return portable(append([]string{a.net.At(id)}, a.roster.addrsOf(id)...))
}

// portable returns the first of addrs that means something on other machines, or "". A link-local address such as
// fe80::1%eth0 names an interface of this machine.
func portable(addrs []string) string {
	for _, a := range addrs {
		if a != "" && !strings.Contains(a, "%") {
			return a
		}
	}
	return ""
}

// of returns all known addresses of a peer, the most promising first.
func (a addresses) of(id cluster.PeerID) []string {
	if id == a.roster.self {
		return a.own.addrs()
	}
	return a.roster.addrsOf(id)
}
