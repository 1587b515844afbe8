// Package discover announces this peer on the local network and listens for other peers.
//
// A beacon is one UDP packet with ids, names and addresses, and a proof that a holder of the cluster's key has made it.
// It is sent every five seconds on every interface: by IPv4 broadcast and multicast, because some networks drop one or
// the other, and by IPv6 multicast. A proven beacon says where a member may be. It remains a hint: the member proves
// its identity on a link. Beacons without a proof are only shown to people. The work that forged packets can cause is
// limited.
//
// Broadcasts end at a router. A peer that is given a tracker, which may be any other peer, also sends its beacon there,
// and the tracker passes on what it hears.
package discover

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

// Port is the default port of beacons and trackers.
const Port = 9050

// Groups of beacons. The one of IPv4 stays within an organization, the one of IPv6 on a link.
var (
	group  = netip.AddrFrom4([4]byte{239, 192, 90, 50})
	group6 = netip.MustParseAddr("ff02::d:f5")
)

// Options configure a Service. The zero value listens on the default port and sends nothing.
type Options struct {
	Beacon   func() Beacon        // returns this peer's beacon; nil: send none
	Key      []byte               // the cluster's key for beacons; none: no beacon is proven
	Port     uint16               // default Port
	Trackers []string             // HOST or HOST:PORT of peers in other networks
	Every    time.Duration        // between two beacons; default 5 s
	OnPeer   func(NearbyPeer)     // called for each proven beacon of another peer; must be quick
	Networks func() []LocalSubnet // networks to send to; default Interfaces
	Log      *slog.Logger         // default: discard
}

// PacketCounts counts packets since the start, for the doctor. Beacons that are sent while not even the own ones arrive
// indicate a firewall that drops them.
type PacketCounts struct {
	Sent    uint64 // packets that the kernel accepted
	Failed  uint64 // packets that it refused
	Heard   uint64 // beacons of other peers
	Own     uint64 // this peer's own beacons, received back
	Dropped uint64 // repeated, too many, or no beacons
}

// Service sends and receives beacons.
type Service struct {
	opts  Options
	table peerTable
	relay crossNetworkBeaconRelay

	sent, failed, received, ownReceived, dropped atomic.Uint64
}

// New returns a Service. Run starts its work.
func New(opts Options) *Service {
	opts.Port = cmp.Or(opts.Port, Port)
	opts.Every = cmp.Or(opts.Every, 5*time.Second)
	if opts.OnPeer == nil {
		opts.OnPeer = func(NearbyPeer) {}
	}
	if opts.Networks == nil {
		opts.Networks = Interfaces
	}
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	return &Service{opts: opts}
}

// Counts returns the counts so far.
func (s *Service) Counts() PacketCounts {
	return PacketCounts{s.sent.Load(), s.failed.Load(), s.received.Load(), s.ownReceived.Load(), s.dropped.Load()}
}

// Nearby returns the peers that were heard in the last half minute, of all clusters, by name.
func (s *Service) Nearby() []NearbyPeer { return s.table.recent(time.Now()) }

// Run sends and listens until ctx ends. Several processes of one machine may run at once. It returns an error when it
// cannot open the port; a peer also works without beacons.
func (s *Service) Run(ctx context.Context) error {
	conn, err := listen(ctx, "udp4", s.opts.Port)
	if err != nil {
		return fault.WrapKind("discover", fault.Busy, err)
	}

	var wg sync.WaitGroup
	defer wg.Wait()
	defer conn.Close()
	wg.Go(func() { s.readLoop(ctx, conn) })

	conn6, err := listen(ctx, "udp6", s.opts.Port)
	if err != nil {
		conn6 = nil // a machine without IPv6
	} else {
		defer conn6.Close()
		wg.Go(func() { s.readLoop(ctx, conn6) })
	}

	if s.opts.Beacon != nil && len(s.opts.Trackers) > 0 {
		wg.Go(func() { s.repeat(ctx, func() { s.register(ctx, conn, conn6) }) }) // looking up a name may take long
	}

	s.repeat(ctx, func() {
		networks := s.opts.Networks()
		for _, n := range networks { // joining again each time covers new interfaces; joining twice does no harm
			joinNetwork(conn, conn6, n)
		}
		if s.opts.Beacon != nil {
			s.send(ctx, networks, conn6)
		}
	})
	return nil
}

// repeat calls fn now and then every Options.Every, until ctx ends. On standby it does so just often enough for the
// others to remember this peer.
func (s *Service) repeat(ctx context.Context, fn func()) {
	tick := clock.NewAlignedTicker(ctx, s.opts.Every)
	defer tick.Stop()
	for last := (time.Time{}); ; {
		if !clock.OnStandby(ctx) || time.Since(last) > forgetAfter/2 {
			fn()
			last = time.Now()
		}
		if !clock.Await(ctx, tick.C) {
			return
		}
	}
}

// encodeBeacon returns this peer's beacon as a packet.
func (s *Service) encodeBeacon(kind byte) []byte {
	b := s.opts.Beacon()
	b.kind = kind
	b.Sent = time.Now()
	return b.appendTo(nil, s.opts.Key)
}

// send sends one beacon to each network.
func (s *Service) send(ctx context.Context, networks []LocalSubnet, conn6 *net.UDPConn) {
	packet := s.encodeBeacon(kindBroadcast)
	for _, n := range networks {
		if n.Zone != "" {
			if conn6 != nil {
				s.write(conn6, packet, netip.AddrPortFrom(group6.WithZone(n.Zone), s.opts.Port))
			}
			continue
		}
		conn, err := openSender(ctx, n.Addr)
		if err != nil {
			s.failed.Add(1)
			continue
		}
		for _, to := range []netip.Addr{n.Broadcast, group} {
			if to.IsValid() {
				s.write(conn, packet, netip.AddrPortFrom(to, s.opts.Port))
			}
		}
		conn.Close()
	}
}

func (s *Service) write(conn net.PacketConn, packet []byte, to netip.AddrPort) {
	if _, err := conn.WriteTo(packet, net.UDPAddrFromAddrPort(to)); err != nil {
		s.failed.Add(1)
	} else {
		s.sent.Add(1)
	}
}

// register sends this peer's beacon to the trackers, from the socket that gets their answers.
func (s *Service) register(ctx context.Context, conn, conn6 *net.UDPConn) {
	packet := s.encodeBeacon(kindRegister)
	for _, tracker := range s.opts.Trackers {
		host, port, err := net.SplitHostPort(tracker)
		if err != nil {
			host, port = tracker, strconv.Itoa(int(s.opts.Port))
		}
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			continue
		}

		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			s.failed.Add(1)
			s.opts.Log.Debug("cannot look up the tracker", "name", host, "err", err)
		}

		for _, ip := range ips[:min(len(ips), 4)] {
			if to := netip.AddrPortFrom(ip.Unmap(), uint16(n)); to.Addr().Is4() {
				s.write(conn, packet, to)
			} else if conn6 != nil {
				s.write(conn6, packet, to)
			}
		}
	}
}

// readLoop handles packets until conn is closed.
func (s *Service) readLoop(ctx context.Context, conn *net.UDPConn) {
	b := make([]byte, packetMax+1)
	for {
		n, source, err := conn.ReadFromUDPAddrPort(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // usually concerns one packet; if the socket is broken, the pause keeps the loop from spinning
			clock.Sleep(ctx, 10*time.Millisecond)
			continue
		}
		for _, p := range s.handlePacket(b[:n], netip.AddrPortFrom(source.Addr().Unmap(), source.Port()), time.Now()) {
			s.write(conn, p.beacon.appendTo(nil, s.opts.Key), p.to)
		}
	}
}

// handlePacket processes one packet from source, and returns the beacons to pass on.
func (s *Service) handlePacket(packet []byte, source netip.AddrPort, now time.Time) []outgoingBeacon {
	if !s.table.takeToken(now) {
		s.dropped.Add(1)
		return nil
	}

	beacon, proven, err := decode(packet, s.opts.Key, now)
	if err != nil || (beacon.kind == kindRelayed && !proven) {
		s.dropped.Add(1)
		return nil
	}

	var self Beacon
	if s.opts.Beacon != nil {
		self = s.opts.Beacon()
	}
	if beacon.Peer == self.Peer {
		s.ownReceived.Add(1)
		return nil
	}

	sender := NearbyPeer{
		Beacon:     beacon,
		At:         beacon.addresses(source.Addr()),
		Proven:     proven,
		When:       now,
		sourceAddr: source.String(),
	}
	fresh, moved := s.table.add(sender)
	if !fresh {
		s.dropped.Add(1)

		// A member that registers gets its answer even if its beacon has already arrived by another way.
		if beacon.kind != kindRegister || !proven {
			return nil
		}
	} else {
		s.received.Add(1)
	}

	if !proven {
		return nil
	}
	if fresh {
		s.opts.OnPeer(sender)
	}

	// A relayed beacon is not passed on again, and a service without a beacon of its own is no tracker.
	if beacon.kind == kindRelayed || self.Peer.IsZero() {
		return nil
	}
	me := NearbyPeer{Beacon: self, At: self.addresses(netip.Addr{}), Proven: true, When: now}
	me.Sent = now
	return s.relay.handleBeacon(sender, source, moved, append(s.table.recent(now), me))
}
