// Package memnet has sockets in memory, so that the real transport runs on the fake clock of testing/synctest. A
// goroutine that waits for a real socket would stop that clock. (Package simnet replaces the transport itself.)
//
// Hosts are joined by a switch. Each has a link with a rate and a delay, which its connections share. Across a cut,
// packets are lost, and streams and dials wait, as with TCP.
//
// One mutex guards a whole network. Nothing waits while it is held.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"dfs/net/clock"
)

// Network is a set of hosts. The zero value is ready.
type Network struct {
	mu            sync.Mutex
	hosts         []*Host
	routesChanged clock.ChangeBroadcaster // a host was moved, or a stream has ended
}

// Link connects a host to the switch.
type Link struct {
	Rate  int64 // bits a second, in each direction; 0: no limit
	Delay time.Duration
}

// Host is one machine. It implements peer.Network.
type Host struct {
	net  *Network
	ip   netip.Addr
	link Link

	partitionSide              int
	upBusyUntil, downBusyUntil time.Time // until then the link is busy
	bytes, messages            int       // sent and received
	lastPort                   uint16
	listeners                  map[uint16]*listener
	sockets                    map[uint16]*packetConn
	conns                      map[*conn]struct{}
}

// Add returns a new host on side 0. Its address is of the range for documentation, so there are 254 at most.
func (n *Network) Add(l Link) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := &Host{
		net:       n,
		ip:        netip.AddrFrom4([4]byte{192, 0, 2, byte(len(n.hosts) + 1)}),
		link:      l,
		listeners: map[uint16]*listener{},
		sockets:   map[uint16]*packetConn{},
		conns:     map[*conn]struct{}{},
	}
	n.hosts = append(n.hosts, h)
	return h
}

// Addr returns the address of one of the host's ports.
func (h *Host) Addr(port uint16) string { return netip.AddrPortFrom(h.ip, port).String() }

// FreeAddr returns the address of a port that has not been used.
func (h *Host) FreeAddr() string {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return h.nextEphemeralAddr().String()
}

// Unplugged is the side of hosts that reach no other host.
const Unplugged = -1

// Move puts the host on a side of a partition. It then reaches only the hosts on that side.
func (h *Host) Move(side int) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.partitionSide = side
	h.net.routesChanged.Send()
}

// SetDelay changes the delay of the host's link. Its connections stay.
func (h *Host) SetDelay(d time.Duration) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.link.Delay = d
}

// Reset ends the host's connections at both ends, and discards the bytes in transit.
func (h *Host) Reset() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	for c := range h.conns {
		c.in.end(syscall.ECONNRESET)
		c.out.end(syscall.ECONNRESET)
	}
}

func (h *Host) canReach(to *Host) bool {
	return to == h || (to != nil && h.partitionSide == to.partitionSide && h.partitionSide != Unplugged)
}

func (h *Host) delay(to *Host) time.Duration { return h.link.Delay + to.link.Delay }

// transmit reserves both links for some bytes, and returns the time until they have passed.
func (h *Host) transmit(to *Host, bytes int) time.Duration {
	h.bytes += bytes
	h.messages++
	to.bytes += bytes
	to.messages++
	return max(h.link.reserve(&h.upBusyUntil, bytes), to.link.reserve(&to.downBusyUntil, bytes))
}

// Traffic returns the bytes that h has sent and received, with headers bytes added for each packet or write.
func (h *Host) Traffic(headers int) int {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return h.bytes + h.messages*headers
}

func (l Link) reserve(busyUntil *time.Time, bytes int) time.Duration {
	if l.Rate == 0 {
		return 0
	}
	wait := max(0, time.Until(*busyUntil)) + time.Duration(bytes)*8*time.Second/time.Duration(l.Rate)
	*busyUntil = time.Now().Add(wait)
	return wait
}

// find returns the host with an address, or nil.
func (n *Network) find(ip netip.Addr) *Host {
	for _, h := range n.hosts {
		if h.ip == ip {
			return h
		}
	}
	return nil
}

// bind parses an address of this host, and chooses a port for port 0.
func (h *Host) bind(addr string) (netip.AddrPort, error) {
	local, err := netip.ParseAddrPort(addr)
	switch {
	case err != nil || local.Addr() != h.ip:
		return local, syscall.EADDRNOTAVAIL
	case local.Port() == 0:
		return h.nextEphemeralAddr(), nil
	}
	return local, nil
}

func (h *Host) nextEphemeralAddr() netip.AddrPort {
	h.lastPort++
	return netip.AddrPortFrom(h.ip, h.lastPort|1<<15)
}

// withoutLock runs wait without the network's mutex.
func (n *Network) withoutLock(wait func()) {
	n.mu.Unlock()
	defer n.mu.Lock()
	wait()
}

// await waits for a signal, at most until a deadline that is not zero.
func (n *Network) await(s *clock.ChangeBroadcaster, deadline time.Time) {
	changed := s.C()
	var expired <-chan time.Time
	if !deadline.IsZero() {
		expired = time.After(time.Until(deadline))
	}
	n.withoutLock(func() {
		select {
		case <-changed:
		case <-expired:
		}
	})
}

func isExpired(deadline time.Time) bool { return !deadline.IsZero() && time.Until(deadline) <= 0 }

// Dial connects to a listener, which takes a round trip.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	remote, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}

	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	to := n.find(remote.Addr())
	if to != nil {
		trip := 2 * h.delay(to)
		n.withoutLock(func() { clock.Sleep(ctx, trip) })
	}

	for !h.canReach(to) && ctx.Err() == nil {
		moved := n.routesChanged.C()
		n.withoutLock(func() { clock.Await(ctx, moved) })
	}

	if err = ctx.Err(); err == nil && to.listeners[remote.Port()] == nil {
		err = syscall.ECONNREFUSED
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(remote), Err: err}
	}
	return to.listeners[remote.Port()].connect(h), nil
}
