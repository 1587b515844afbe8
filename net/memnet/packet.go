package memnet

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"dfs/net/clock"
)

const packetsMax = 256 // that wait in a socket; further ones are lost

type packet struct {
	from netip.AddrPort
	body []byte
}

// packetConn sends and receives packets.
type packetConn struct {
	host         *Host
	addr         netip.AddrPort
	queue        []packet
	readDeadline time.Time
	closed       bool
	changed      clock.ChangeBroadcaster
}

// ListenPacket receives packets at an address of this host.
func (h *Host) ListenPacket(addr string) (net.PacketConn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	localAddr, err := h.bind(addr)
	if err != nil {
		return nil, err
	}
	if h.sockets[localAddr.Port()] != nil {
		return nil, syscall.EADDRINUSE
	}
	s := &packetConn{host: h, addr: localAddr}
	h.sockets[localAddr.Port()] = s
	return s, nil
}

func (c *packetConn) ReadFrom(p []byte) (int, net.Addr, error) {
	n := c.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for ; ; n.await(&c.changed, c.readDeadline) {
		switch {
		case c.closed:
			return 0, nil, net.ErrClosed
		case isExpired(c.readDeadline):
			return 0, nil, os.ErrDeadlineExceeded
		case len(c.queue) > 0:
			first := c.queue[0]
			c.queue = c.queue[1:]
			return copy(p, first.body), net.UDPAddrFromAddrPort(first.from), nil
		}
	}
}

func (c *packetConn) WriteTo(p []byte, addr net.Addr) (int, error) {
	destAddr, err := netip.ParseAddrPort(addr.String())
	if err != nil {
		return 0, err
	}
	n := c.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	if to := n.find(destAddr.Addr()); c.host.canReach(to) {
		sent := packet{c.addr, slices.Clone(p)}
		time.AfterFunc(c.host.delay(to)+c.host.transmit(to, len(p)), func() { to.receive(destAddr.Port(), sent) })
	}
	return len(p), nil
}

func (h *Host) receive(port uint16, p packet) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if s := h.sockets[port]; s != nil && len(s.queue) < packetsMax {
		s.queue = append(s.queue, p)
		s.changed.Send()
	}
}

func (c *packetConn) Close() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closed = true
	delete(c.host.sockets, c.addr.Port())
	c.changed.Send()
	return nil
}

func (c *packetConn) LocalAddr() net.Addr              { return net.UDPAddrFromAddrPort(c.addr) }
func (c *packetConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *packetConn) SetWriteDeadline(time.Time) error { return nil } // a write never waits

func (c *packetConn) SetReadDeadline(t time.Time) error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.readDeadline = t
	c.changed.Send()
	return nil
}
