package memnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"dfs/net/clock"
)

const (
	windowBytes  = 256 << 10 // written to a stream and not read yet; further writes wait
	segmentBytes = 16 << 10  // streams take turns on a link after this many bytes
)

type listener struct {
	host    *Host
	addr    netip.AddrPort
	backlog []*conn
	closed  bool
	changed clock.ChangeBroadcaster
}

// Listen accepts connections at an address of this host.
func (h *Host) Listen(addr string) (net.Listener, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	localAddr, err := h.bind(addr)
	if err != nil {
		return nil, err
	}
	if h.listeners[localAddr.Port()] != nil {
		return nil, syscall.EADDRINUSE
	}
	l := &listener{host: h, addr: localAddr}
	h.listeners[localAddr.Port()] = l
	return l, nil
}

// connect queues one end of a new connection for Accept, and returns the other.
func (l *listener) connect(from *Host) *conn {
	outbound := &oneWayStream{from: from, to: l.host}
	inbound := &oneWayStream{from: l.host, to: from}
	client := &conn{net: from.net, local: from.nextEphemeralAddr(), remote: l.addr, in: inbound, out: outbound}
	server := &conn{net: from.net, local: l.addr, remote: client.local, in: outbound, out: inbound}
	from.conns[client] = struct{}{}
	l.host.conns[server] = struct{}{}
	l.backlog = append(l.backlog, server)
	l.changed.Send()
	return client
}

func (l *listener) Accept() (net.Conn, error) {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	for !l.closed {
		if len(l.backlog) > 0 {
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
		l.host.net.await(&l.changed, time.Time{})
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	l.closed = true
	delete(l.host.listeners, l.addr.Port())
	for _, c := range l.backlog {
		c.close()
	}
	l.changed.Send()
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

// oneWayStream is one direction of a connection.
type oneWayStream struct {
	from, to     *Host
	buffer       bytes.Buffer
	arrivedBytes int    // this many bytes of the buffer can be read; the others are in transit
	delayedBytes int    // this many bytes at its end still wait for the delay of the links
	finishClose  func() // set by the writer's Close, and called when all bytes have arrived
	err          error  // the stream has ended; the reader gets this after the bytes that have arrived
	delivering   bool   // deliver runs

	readable, writable clock.ChangeBroadcaster
}

func (s *oneWayStream) end(err error) {
	if s.err == nil {
		s.err = err
	}
	s.readable.Send()
	s.writable.Send()
	s.from.net.routesChanged.Send()
}

// send delivers the last bytes of the buffer after the delay of the links. Each write waits for the whole delay, even
// if earlier bytes are on their way.
func (s *oneWayStream) send(size int) {
	s.delayedBytes += size
	time.AfterFunc(s.from.delay(s.to), func() {
		s.from.net.mu.Lock()
		defer s.from.net.mu.Unlock()
		s.delayedBytes -= size
		if !s.delivering {
			s.deliver()
		}
	})
}

// deliver lets the bytes arrive whose delay is over, and ends when there are none.
func (s *oneWayStream) deliver() {
	n := s.from.net
	s.delivering = true
	defer func() { s.delivering = false }()

	for s.err == nil {
		size := min(s.buffer.Len()-s.arrivedBytes-s.delayedBytes, segmentBytes)
		switch {
		case size <= 0 && (s.finishClose == nil || s.delayedBytes > 0):
			return
		case !s.from.canReach(s.to):
			n.await(&n.routesChanged, time.Time{})
		case size <= 0:
			s.finishClose()
		default:
			// A short wait costs more than it shows. The link stays reserved, so a later segment makes up for it.
			if wait := s.from.transmit(s.to, size); wait >= time.Millisecond {
				n.withoutLock(func() { time.Sleep(wait) })
			}
			if s.err == nil {
				s.arrivedBytes = min(s.arrivedBytes+size, s.buffer.Len()) // Close may have discarded them
				s.readable.Send()
			}
		}
	}
}

// conn is one end of a connection.
type conn struct {
	net                         *Network
	local, remote               netip.AddrPort
	in, out                     *oneWayStream
	readDeadline, writeDeadline time.Time
	closed                      bool
	discardOnClose              bool // see SetLinger
}

func (c *conn) Read(p []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for s := c.in; ; c.net.await(&s.readable, c.readDeadline) {
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case isExpired(c.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case s.arrivedBytes > 0:
			n := copy(p, s.buffer.Next(min(len(p), s.arrivedBytes)))
			s.arrivedBytes -= n
			s.writable.Send()
			return n, nil
		case s.err != nil:
			return 0, s.err
		}
	}
}

func (c *conn) Write(p []byte) (written int, _ error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for s := c.out; ; c.net.await(&s.writable, c.writeDeadline) {
		switch {
		case c.closed:
			return written, net.ErrClosed
		case isExpired(c.writeDeadline):
			return written, os.ErrDeadlineExceeded
		case s.err != nil:
			return written, s.err
		}

		n := min(len(p)-written, windowBytes-s.buffer.Len())
		s.buffer.Write(p[written : written+n])
		s.send(n)
		written += n
		if written == len(p) {
			return written, nil
		}
	}
}

func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.close()
	return nil
}

// SetLinger with 0 seconds makes Close discard the bytes that a partition holds back, as TCP does.
func (c *conn) SetLinger(seconds int) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.discardOnClose = seconds == 0
	return nil
}

func (c *conn) close() {
	c.closed = true
	if c.discardOnClose && !c.out.from.canReach(c.out.to) {
		c.out.buffer.Truncate(c.out.arrivedBytes)
	}

	c.in.readable.Send()
	c.out.writable.Send()
	c.out.finishClose = func() {
		c.out.end(io.EOF)
		c.in.end(syscall.EPIPE)
		delete(c.out.from.conns, c)
	}
	if c.in.finishClose != nil || c.out.err != nil { // nobody is left to tell
		c.out.finishClose()
	} else {
		c.out.send(0)
	}
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.readDeadline = t
	c.in.readable.Send()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.writeDeadline = t
	c.out.writable.Send()
	return nil
}
