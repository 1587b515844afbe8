package peer

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A peer behind a NAT or a closed firewall can dial others, and nobody can dial it. A member that needs a
// connection asks that peer, over an existing one, to dial once more. On the new TCP connection the roles are
// swapped: the side that asked does the client's handshake, as if it had dialled.
//
// The first handshake of such a connection only passes the ticket that came with the request. No byte may follow the
// ticket before the side that asked begins the second handshake, because the first one's reader could swallow it.

const (
	kindDialBack = wire.KindLink + 4 // notice: dial the sender, and show this ticket. Older versions skip it

	dialBacksMax = 64 // dials at once for peers that ask; further requests are dropped
)

// dialTicket belongs to one request to dial.
type dialTicket [16]byte

// dialBackRequest is the content of the notice kindDialBack.
type dialBackRequest struct{ dialTicket }

func (*dialBackRequest) Kind() wire.Kind             { return kindDialBack }
func (r *dialBackRequest) Append(b []byte) []byte    { return wire.AppendFields(b, r.fields) }
func (r *dialBackRequest) Decode(b []byte) error     { return wire.ReadKnownFields(b, r.fields) }
func (r *dialBackRequest) fields(f *wire.FieldCodec) { wire.Fixed(f, r.dialTicket[:]) }

// ticketTable holds the tickets whose connections have not arrived yet. Safe for concurrent use.
type ticketTable struct {
	mu           sync.Mutex
	connByTicket map[dialTicket]chan net.Conn
}

// issue returns a new ticket, and the channel that gets its connection.
func (t *ticketTable) issue() (dialTicket, <-chan net.Conn) {
	var ticket dialTicket
	rand.Read(ticket[:])
	c := make(chan net.Conn, 1)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.connByTicket == nil {
		t.connByTicket = map[dialTicket]chan net.Conn{}
	}
	t.connByTicket[ticket] = c
	return ticket, c
}

// redeem passes the connection for a ticket on. It returns false if nobody waits for it.
func (t *ticketTable) redeem(ticket dialTicket, raw net.Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, ok := t.connByTicket[ticket]
	if ok {
		delete(t.connByTicket, ticket)
		c <- raw // has room for the only connection
	}
	return ok
}

// cancel ends a ticket. It reports whether no connection has come for it.
func (t *ticketTable) cancel(ticket dialTicket) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, open := t.connByTicket[ticket]
	delete(t.connByTicket, ticket)
	return open
}

// inboundControl returns the control connection that a peer has dialled, or nil. A peer that knows that it is hard to
// dial pings all the time, so a connection without bytes is dead or not needed.
func (n *Net) inboundControl(id cluster.PeerID) *conn {
	n.mu.Lock()
	c := n.inboundControls[id]
	n.mu.Unlock()
	if c == nil || c.kind == Relayed || c.ctx.Err() != nil ||
		time.Duration(n.clock()-c.rawConn.receivedAt.Load()) > n.ScaleTimeout(n.opts.CloseAfter) {
		return nil
	}
	return c
}

// inboundSignal returns a channel that is closed when some peer has dialled a control connection.
func (n *Net) inboundSignal() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.inboundArrived.C()
}

// requestDialBack asks a peer to dial this one, and returns the TCP connection. The peer waits for the client's
// handshake.
func (n *Net) requestDialBack(ctx context.Context, to cluster.PeerID) (net.Conn, error) {
	c := n.inboundControl(to)
	if c == nil {
		return nil, fault.New("ask to dial", fault.Unreachable, "%s has no link to this peer", to.Short())
	}

	ticket, connCh := n.tickets.issue()
	frame, err := n.encode(wire.Header{Type: wire.Notice, Kind: kindDialBack}, &dialBackRequest{ticket})
	if err == nil && !c.tryEnqueue(frame) {
		err = fault.New("ask to dial", fault.Busy, "the link of %s is busy", to.Short())
	}

	if err == nil {
		select {
		case raw := <-connCh:
			return raw, nil
		case <-c.ctx.Done():
			err = fault.New("ask to dial", fault.Unreachable, "the link of %s ended", to.Short())
		case <-ctx.Done():
			err = fault.WrapKind("ask to dial", fault.Timeout, ctx.Err())
		}
	}

	// The connection arrived just as the wait ended, and nobody else will close it.
	if !n.tickets.cancel(ticket) {
		(<-connCh).Close()
	}
	return nil, err
}

// acceptDialBack passes a connection that this peer asked for to the call that waits for it.
func (n *Net) acceptDialBack(c *tls.Conn, raw net.Conn) {
	var ticket dialTicket
	c.SetDeadline(time.Now().Add(n.ScaleTimeout(n.opts.Handshake)))
	_, err := io.ReadFull(c, ticket[:])
	c.SetDeadline(time.Time{})
	if err != nil || !n.tickets.redeem(ticket, raw) {
		raw.Close()
	}
}

// handleDialBack dials the peer at the other end of c, which asked for it, and serves the connection.
func (n *Net) handleDialBack(c *conn, req dialBackRequest) {
	ctx, err := n.runContext()
	if err != nil || c.kind != Direct {
		return
	}

	// The peer may give this attempt up, and carry notices on a newer connection. The order of numbers is that of the
	// dials, so this one is numbered before the peer can use it.
	pending := &unidentifiedConn{acceptSeq: n.acceptCount.Add(1), viaPeer: c.peer}
	if n.activeDialBacks.Add(1) > dialBacksMax {
		n.activeDialBacks.Add(-1)
		return
	}

	ok := n.spawn(func() {
		err := n.dialBack(ctx, pending, c.rawConn.RemoteAddr().String(), req.dialTicket)
		n.activeDialBacks.Add(-1)
		if err != nil {
			n.opts.Log.Debug("cannot dial a peer that asked for it", "peer", c.peer.Short(), "err", err)
			return
		}
		n.trackUnidentified(pending)
		n.serveAccepted(ctx, pending)
	})
	if !ok {
		n.activeDialBacks.Add(-1)
	}
}

// dialBack opens the connection of pending and shows the ticket.
func (n *Net) dialBack(ctx context.Context, pending *unidentifiedConn, addr string, ticket dialTicket) error {
	ctx, cancel := context.WithTimeout(ctx, n.ScaleTimeout(n.opts.Handshake))
	defer cancel()
	raw, err := n.opts.Network.Dial(ctx, addr)
	if err != nil {
		return err
	}

	c := tls.Client(raw, n.clientTLS(protoForEpoch(protoDialBack, n.opts.Epoch), pending.viaPeer))
	if err = c.HandshakeContext(ctx); err == nil {
		_, err = c.Write(ticket[:])
	}
	if err != nil {
		raw.Close()
		return err
	}
	pending.conn = raw
	pending.host = hostOf(raw.RemoteAddr())
	return nil
}
