package member

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/cluster/roster"
	"dfs/net/clock"
	"dfs/net/discover"
)

// BeaconService announces this peer by beacons, and notes where other members are. Members whose addresses all changed
// while they were off find each other by that.
type BeaconService struct {
	id       *identity.Identity
	log      *slog.Logger
	name     string
	disabled bool
	discover *discover.Service
	problem  atomic.Pointer[string] // why there are no beacons
}

// beaconRetryDelay is how long Run waits after it could not open the port.
const beaconRetryDelay = 30 * time.Second

// NewBeaconService returns the beacons of a peer with the given name and trackers. With off it sends and hears none.
func NewBeaconService(
	id *identity.Identity, name string, book roster.AddressBook, trackers []string, off bool,
) *BeaconService {
	ownAddrs := book.Own
	service := &BeaconService{id: id, log: ownAddrs.Log, name: name, disabled: off || isLoopback(ownAddrs.Listen)}
	service.discover = discover.New(discover.Options{
		Key:      identity.BeaconKey(id.Secret),
		Trackers: trackers,
		Log:      service.log,
		Networks: func() []discover.LocalSubnet { return reachableSubnets(ownAddrs.Listen, discover.Interfaces()) },
		Beacon:   func() discover.Beacon { return service.ownBeacon(ownAddrs.Given, ownAddrs.Addrs()) },
		OnPeer:   func(h discover.NearbyPeer) { book.Roster.RecordSighting(h.Peer, h.At) },
	})
	return service
}

// ownBeacon describes this peer, which has the addresses addrs.
func (s *BeaconService) ownBeacon(advertised string, addrs []string) discover.Beacon {
	b := discover.Beacon{Cluster: s.id.Cluster, Peer: s.id.ID(), Name: s.id.Name, PeerName: s.name}
	for _, a := range addrs {
		if at, err := netip.ParseAddrPort(a); err == nil {
			b.Addrs = append(b.Addrs, at)
		}
	}
	if _, port, err := net.SplitHostPort(addrs[0]); err == nil && advertised == "" { // else only that address counts
		n, _ := strconv.ParseUint(port, 10, 16)
		b.Port = uint16(n)
	}
	return b
}

// isLoopback reports whether only this machine reaches a listener.
func isLoopback(listen string) bool {
	host, _, _ := net.SplitHostPort(listen)
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || (err == nil && ip.IsLoopback())
}

// reachableSubnets returns the networks in which others reach a listener: all, or that of its address.
func reachableSubnets(listen string, subnets []discover.LocalSubnet) []discover.LocalSubnet {
	host, _, _ := net.SplitHostPort(listen)
	ip, err := netip.ParseAddr(host)
	if err != nil || ip.IsUnspecified() {
		return subnets
	}
	for _, n := range subnets {
		if n.Addr == ip {
			return []discover.LocalSubnet{n}
		}
	}
	return nil
}

// Run sends and receives beacons until ctx ends. This peer also works without them.
func (s *BeaconService) Run(ctx context.Context) error {
	for !s.disabled {
		err := s.discover.Run(ctx)
		if err == nil {
			return nil
		}
		text := err.Error()
		if s.problem.Swap(&text) == nil {
			s.log.Warn("no beacons: other machines do not find this peer by itself", "err", err)
		}
		if !clock.Sleep(ctx, beaconRetryDelay) {
			return nil
		}
	}
	return nil
}

// Nearby implements admin.DiscoveryHandler.
func (s *BeaconService) Nearby(context.Context) (admin.Nearby, error) {
	c := s.discover.Counts()
	doc := admin.Nearby{Off: s.disabled, Sent: c.Sent, Received: c.Heard + c.Own + c.Dropped}
	if p := s.problem.Load(); p != nil && c.Sent == 0 {
		doc.Problem = *p
	}
	for _, h := range s.discover.Nearby() {
		doc.Peers = append(doc.Peers,
			admin.NearbyPeer{
				Cluster:   h.Name,
				ClusterID: identity.ClusterID(h.Cluster).String(),
				Name:      h.PeerName,
				ID:        h.Peer.String(),
				Addrs:     h.At,
				Proven:    h.Proven,
			})
	}
	return doc, nil
}
