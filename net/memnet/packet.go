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

// socket sends and receives packets.
type socket struct {
	host    *Host
	at      netip.AddrPort
	waiting []packet
	readBy  time.Time
	closed  bool
	changed clock.Signal
}

// ListenPacket receives packets at an address of this host.
func (h *Host) ListenPacket(addr string) (net.PacketConn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	at, err := h.bind(addr)
	if err != nil {
		return nil, err
	}
	if h.sockets[at.Port()] != nil {
		return nil, syscall.EADDRINUSE
	}
	s := &socket{host: h, at: at}
	h.sockets[at.Port()] = s
	return s, nil
}

func (s *socket) ReadFrom(p []byte) (int, net.Addr, error) {
	n := s.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for ; ; n.await(&s.changed, s.readBy) {
		switch {
		case s.closed:
			return 0, nil, net.ErrClosed
		case passed(s.readBy):
			return 0, nil, os.ErrDeadlineExceeded
		case len(s.waiting) > 0:
			first := s.waiting[0]
			s.waiting = s.waiting[1:]
			return copy(p, first.body), net.UDPAddrFromAddrPort(first.from), nil
		}
	}
}

func (s *socket) WriteTo(p []byte, addr net.Addr) (int, error) {
	at, err := netip.ParseAddrPort(addr.String())
	if err != nil {
		return 0, err
	}
	n := s.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if s.closed {
		return 0, net.ErrClosed
	}
	if to := n.find(at.Addr()); s.host.reaches(to) {
		sent := packet{s.at, slices.Clone(p)}
		time.AfterFunc(s.host.delay(to)+s.host.transmit(to, len(p)), func() { to.receive(at.Port(), sent) })
	}
	return len(p), nil
}

func (h *Host) receive(port uint16, p packet) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if s := h.sockets[port]; s != nil && len(s.waiting) < packetsMax {
		s.waiting = append(s.waiting, p)
		s.changed.Send()
	}
}

func (s *socket) Close() error {
	s.host.net.mu.Lock()
	defer s.host.net.mu.Unlock()
	if s.closed {
		return net.ErrClosed
	}
	s.closed = true
	delete(s.host.sockets, s.at.Port())
	s.changed.Send()
	return nil
}

func (s *socket) LocalAddr() net.Addr              { return net.UDPAddrFromAddrPort(s.at) }
func (s *socket) SetDeadline(t time.Time) error    { return s.SetReadDeadline(t) }
func (s *socket) SetWriteDeadline(time.Time) error { return nil } // a write never waits

func (s *socket) SetReadDeadline(t time.Time) error {
	s.host.net.mu.Lock()
	defer s.host.net.mu.Unlock()
	s.readBy = t
	s.changed.Send()
	return nil
}
