package gossip

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"dfs/net/addr"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
)

const (
	// memberlist makes none above 1400 bytes plus the overhead of encryption; larger ones are garbage
	packetMax   = 4 << 10
	packetQueue = 256 // packets waiting for memberlist; further ones are dropped, as UDP may do
	streamQueue = 16  // streams waiting for memberlist; further ones are closed

	streamTimeout = 2 * time.Second // for the exchange on a stream, unless the peer is slow
)

// transport carries memberlist's packets and streams. memberlist gets made-up addresses; a peer's name identifies it.
type transport struct {
	self         cluster.PeerID
	packetConn   net.PacketConn
	addrs        func(cluster.PeerID) []string
	dial         func(context.Context, cluster.PeerID) (net.Conn, error)
	sendOverLink func(cluster.PeerID, []byte) bool // see Options.Link
	isSlow       func(cluster.PeerID) bool         // see Options.Slow; may be nil
	names        *nameCache
	inbox        chan *memberlist.Packet
	streams      chan net.Conn
	done         chan struct{} // closed by Shutdown
	closeOnce    sync.Once
	readers      sync.WaitGroup

	mu  sync.Mutex // guards ctx
	ctx context.Context
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

func newTransport(self cluster.PeerID, packets net.PacketConn, addrs func(cluster.PeerID) []string,
	dial func(context.Context, cluster.PeerID) (net.Conn, error)) *transport {
	return &transport{
		self:       self,
		packetConn: packets,
		addrs:      addrs,
		dial:       dial,
		ctx:        context.Background(),
		names:      newNameCache(),
		inbox:      make(chan *memberlist.Packet, packetQueue),
		streams:    make(chan net.Conn, streamQueue),
		done:       make(chan struct{}),
	}
}

// start begins to receive packets. Dials end with ctx.
func (t *transport) start(ctx context.Context) {
	t.mu.Lock()
	t.ctx = ctx
	t.mu.Unlock()
	t.readers.Go(t.receive)
}

func (t *transport) receive() {
	b := make([]byte, packetMax)
	for {
		n, from, err := t.packetConn.ReadFrom(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // an ICMP error for an earlier packet, or a kernel short of memory
			select {
			case <-t.done:
			case <-time.After(10 * time.Millisecond):
			}
			continue
		}
		t.deliverPacket(slices.Clone(b[:n]), from)
	}
}

// deliverPacket passes a packet to memberlist, or drops it.
func (t *transport) deliverPacket(b []byte, from net.Addr) {
	if len(b) >= packetMax || t.closed() {
		return
	}
	select {
	case t.inbox <- &memberlist.Packet{Buf: b, From: from, Timestamp: time.Now()}:
	default:
	}
}

// accept passes a stream to memberlist, or closes it.
func (t *transport) accept(conn net.Conn) {
	select {
	case t.streams <- conn:
	default:
		conn.Close()
	}

	// Shutdown may have drained the queue before this stream entered it.
	if t.closed() {
		t.drain()
	}
}

func (t *transport) closed() bool { return clock.IsClosed(t.done) }

// drain closes the streams and drops the packets that memberlist has not taken.
func (t *transport) drain() {
	for {
		select {
		case <-t.inbox:
		case conn := <-t.streams:
			conn.Close()
		default:
			return
		}
	}
}

// Shutdown closes the socket and every stream that memberlist has not taken.
func (t *transport) Shutdown() error {
	t.closeOnce.Do(func() {
		close(t.done)
		t.packetConn.Close()
	})
	t.names.close()
	t.readers.Wait()
	t.drain()
	return nil
}

// FinalAdvertiseAddr returns the address that memberlist announces: one made from the id.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return syntheticIP(t.self), 1, nil
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.inbox }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }

// WriteToAddress sends b to the address where the peer answers, or to all of its addresses if that is not certain, and
// over the link to a peer that cannot be dialled. An extra packet does no harm.
//
// A packet that cannot be sent counts as lost on the way. After an error memberlist would give up the probe, and never
// declare the peer dead.
func (t *transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	id, err := cluster.ParsePeerID(to.Name)
	if err != nil {
		return time.Time{}, err
	}

	if !t.closed() {
		t.sendOverLink(id, b)
	}
	for _, text := range t.addrs(id) {
		if addr, ok := t.names.resolve(text); ok {
			_, _ = t.packetConn.WriteTo(b, net.UDPAddrFromAddrPort(addr))
		}
	}
	return time.Now(), nil
}

// DialAddressTimeout opens a stream to the peer.
func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	id, err := cluster.ParsePeerID(to.Name)
	if err != nil {
		return nil, err
	}

	t.mu.Lock()
	ctx := t.ctx
	t.mu.Unlock()
	slow := t.isSlow != nil && t.isSlow(id)
	if slow {
		timeout *= latency.ScaleMax
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := t.dial(ctx, id)
	if err == nil && slow {
		conn = extendedDeadlineConn{conn, time.Now().Add(timeout)}
	}
	return conn, err
}

// extendedDeadlineConn is a stream to a slow peer. It keeps memberlist from setting an early deadline.
type extendedDeadlineConn struct {
	net.Conn
	minDeadline time.Time
}

func (c extendedDeadlineConn) SetDeadline(t time.Time) error {
	if !t.IsZero() && t.Before(c.minDeadline) {
		t = c.minDeadline
	}
	return c.Conn.SetDeadline(t)
}

// WriteTo and DialTimeout serve nodes without names; every node here has one.
func (t *transport) WriteTo(_ []byte, addr string) (time.Time, error) {
	return time.Time{}, fault.New("gossip send", fault.Unsupported, "to %s, without an id", addr)
}

func (t *transport) DialTimeout(addr string, _ time.Duration) (net.Conn, error) {
	return nil, fault.New("gossip dial", fault.Unsupported, "%s, without an id", addr)
}

// addrs returns the addresses to which packets for a peer are sent: the one where it answers, else all that it reports
// and all that are known otherwise.
func (g *Gossip) addrs(id cluster.PeerID) []string {
	if at := g.opts.At(id); at != "" {
		return []string{at}
	}
	var reported []string
	g.mu.Lock()
	if h := g.peers[id]; h != nil {
		reported = h.report.Addrs()
	}
	g.mu.Unlock()
	return addr.Merge(reported, g.opts.Addrs(id))
}

// syntheticIP returns an address that no machine has: an IPv6 unique local address that contains most of the id.
func syntheticIP(id cluster.PeerID) net.IP { return append(net.IP{0xfd}, id[:15]...) }

// joinName returns a node's name and address in the form that memberlist's Join expects.
func joinName(id cluster.PeerID) string {
	return id.String() + "/" + net.JoinHostPort(syntheticIP(id).String(), "1")
}
