package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

// acceptLoop accepts connections until the listener is closed.
func (n *Net) acceptLoop(ctx context.Context, ln net.Listener) error {
	for {
		raw, err := ln.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			if errors.Is(err, net.ErrClosed) {
				return fault.WrapKind("accept", fault.Closed, err)
			}
			// Neither a lack of file descriptors nor an aborted connection is a reason to stop.
			n.opts.Log.Warn("accept", "err", err)
			clock.Sleep(ctx, n.opts.BackoffMin)
			continue
		}

		pending := &unidentifiedConn{conn: raw, host: hostOf(raw.RemoteAddr()), acceptSeq: n.acceptCount.Add(1)}
		n.trackUnidentified(pending)
		if !n.spawn(func() { n.serveAccepted(ctx, pending) }) {
			n.untrackUnidentified(pending)
			raw.Close()
		}
	}
}

// serveAccepted does the handshake and then starts the protocol that the caller chose.
func (n *Net) serveAccepted(ctx context.Context, pending *unidentifiedConn) {
	defer n.untrackUnidentified(pending)
	raw := pending.conn
	trackedConn := n.newTrackingConn(raw)
	tlsConn := tls.Server(trackedConn, n.serverConfig)
	hctx, cancel := context.WithTimeout(ctx, n.ScaleTimeout(n.opts.Handshake))
	err := tlsConn.HandshakeContext(hctx)
	cancel()
	if err != nil {
		raw.Close()
		n.opts.Log.Debug("handshake refused", "from", raw.RemoteAddr().String(), "err", err)
		return
	}

	state := tlsConn.ConnectionState()
	if slices.Contains(joinProtocols, state.NegotiatedProtocol) {
		n.serveJoin(ctx, tlsConn)
		return
	}
	if other, differs := parseOtherEpoch(state.NegotiatedProtocol, n.opts.Epoch); differs {
		n.refuseOtherEpoch(ctx, tlsConn, other)
		return
	}

	id, err := n.identify(state.PeerCertificates)
	if err != nil { // the peer was removed from the cluster after the handshake
		raw.Close()
		return
	}
	n.untrackUnidentified(pending)

	switch state.NegotiatedProtocol {
	case protoForEpoch(protoDialBack, n.opts.Epoch):
		n.acceptDialBack(tlsConn, raw)
		return
	case protoForEpoch(protoPass, n.opts.Epoch):
		n.servePassThrough(ctx, tlsConn, pending, id)
		return
	case protoForEpoch(protoGossip, n.opts.Epoch):
		s, err := n.newStream(tlsConn, id)
		if err != nil || n.onGossip == nil {
			raw.Close()
			return
		}
		n.onGossip(s, id)
		return
	}

	c := newConn(n, tlsConn, trackedConn, id, state.NegotiatedProtocol == protoForEpoch(protoBulk, n.opts.Epoch), false)
	c.acceptSeq = pending.acceptSeq
	c.kind = pending.connKind(id)
	c.rawConn.relayed = c.kind == Relayed
	if c.kind == Direct {
		n.wasDialled.Store(true)
	}

	if n.registerAccepted(c) {
		// The peer has just proved to be up, so a dial to it need not wait out its backoff.
		if l := n.findLink(id); l != nil {
			l.control.resetBackoff()
		}
		c.run(ctx)
	} else {
		raw.Close()
	}
}

// serveJoin passes a connection without a certificate to the admission handler, for a limited time.
func (n *Net) serveJoin(ctx context.Context, c *tls.Conn) {
	ctx, cancel := context.WithTimeout(ctx, n.opts.JoinTime)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { c.NetConn().Close() })
	defer stop()
	n.onJoin(ctx, c)
	c.SetDeadline(time.Now().Add(time.Second)) // limits the time for the last bytes that Close sends
	c.Close()
}

// registerAccepted registers an accepted connection. A control connection replaces the sender's earlier one: the
// notices of that one are handled or dropped before the first notice of the new one is handled. Connections are
// numbered in the order in which they were accepted, which is the order of the dials. So registerAccepted recognizes
// and refuses an old connection whose handshake ends late.
func (n *Net) registerAccepted(c *conn) bool {
	var replaced []*conn
	n.mu.Lock()
	ok := n.ctx != nil
	if ok && !c.bulk {
		if ok = n.newestControlSeq[c.peer] < c.acceptSeq; ok {
			if old := n.inboundControls[c.peer]; old != nil {
				replaced = append(replaced, old)
				c.prevNoticesDone = old.noticesDone
			}
			n.inboundControls[c.peer] = c
			n.newestControlSeq[c.peer] = c.acceptSeq
			n.inboundArrived.Send()
		}
	}

	if ok {
		n.conns[c] = struct{}{}
		n.inboundConns[c.peer] = append(n.inboundConns[c.peer], c)
		if conns := n.inboundConns[c.peer]; len(conns) > connsPerPeer {
			replaced = append(replaced, conns[:len(conns)-connsPerPeer]...)
		}
	}
	n.mu.Unlock()

	for _, old := range replaced {
		old.close(fault.New("link", fault.Closed, "replaced by a newer connection"))
	}
	return ok
}

// trackUnidentified registers a connection whose caller is not identified yet, and closes another one if there are too
// many.
func (n *Net) trackUnidentified(s *unidentifiedConn) {
	n.mu.Lock()
	evicted := n.unidentified.add(s)
	n.mu.Unlock()
	if evicted != nil {
		evicted.conn.Close() // this also ends its serveAccepted
	}
}

// untrackUnidentified removes s once its caller is identified or the connection has ended.
func (n *Net) untrackUnidentified(s *unidentifiedConn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unidentified.remove(s)
}

func hostOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}
