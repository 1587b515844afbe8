package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Two peers that cannot dial each other are connected by a third member, the relay. Each of them has a link with it.
//
// A connection for the protocol protoPass asks its server to pass it on to a member, and the server answers with one
// byte. If the member named is the server itself, it serves the stream that follows. Otherwise it opens such a
// connection to that member, and from then on copies the bytes of the two TCP connections. The two ends do their usual
// handshake over it, so the relay sees only their ciphertext. The stream begins after the answer, so no byte is
// swallowed by the reader of an earlier handshake.

const (
	kindRelayQuery = wire.KindLink + 5 // request: has the server a link with this peer? Older versions refuse it

	relayCandidatesMax = 8 // possible relays that are asked, the nearest first
	relayQueryTimeout  = 500 * time.Millisecond
)

// relayReachabilityQuery is the question to a possible relay.
type relayReachabilityQuery struct{ target cluster.PeerID }

func (*relayReachabilityQuery) Kind() wire.Kind             { return kindRelayQuery }
func (m *relayReachabilityQuery) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *relayReachabilityQuery) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *relayReachabilityQuery) fields(f *wire.FieldCodec) { wire.Fixed(f, m.target[:]) }

// relayReachabilityReply is the answer: whether there is a link, and its round-trip time.
type relayReachabilityReply struct {
	hasLink bool
	rtt     time.Duration
}

func (*relayReachabilityReply) Kind() wire.Kind          { return kindRelayQuery }
func (m *relayReachabilityReply) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *relayReachabilityReply) Decode(b []byte) error  { return wire.ReadKnownFields(b, m.fields) }

func (m *relayReachabilityReply) fields(f *wire.FieldCodec) {
	wire.Bools(f, &m.hasLink)
	wire.Ints(f, &m.rtt)
}

// answerRelayQuery answers the question of a peer that looks for a relay.
func (n *Net) answerRelayQuery(body wire.UndecodedMessage) (wire.Message, error) {
	var m relayReachabilityQuery
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	c := n.unrelayedControl(m.target)
	linked := c != nil || n.inboundControl(m.target) != nil
	return &relayReachabilityReply{hasLink: linked, rtt: n.RTT(m.target)}, nil
}

// unrelayedControl returns this side's control connection to a peer that answers, or nil. A relayed one does not count.
func (n *Net) unrelayedControl(id cluster.PeerID) *conn {
	l := n.findLink(id)
	if l == nil {
		return nil
	}
	l.control.mu.Lock()
	c := l.control.conn
	l.control.mu.Unlock()
	if c == nil || c.kind == Relayed || c.ctx.Err() != nil || n.isPingOverdue(c) {
		return nil
	}
	return c
}

// dialViaRelay returns a TCP connection to a peer by way of a third one, which has a link with it. It prefers the relay
// of the control connection, because that one is pinged.
func (n *Net) dialViaRelay(ctx context.Context, to cluster.PeerID) (net.Conn, cluster.PeerID, error) {
	err := fault.New("relay", fault.Unreachable, "no member has links with both")
	relays := n.relaysTo(ctx, to)
	_, controlRelay := n.ConnKindTo(to)
	for i, relay := range toFront(relays, controlRelay) {
		attemptCtx := ctx
		cancel := func() {}
		if i == 0 && len(relays) > 1 { // a relay that hangs must leave time for the next
			attemptCtx, cancel = context.WithTimeout(ctx, n.ScaleTimeout(answerTimeout))
		}
		raw, dialErr := n.dialPassThrough(attemptCtx, relay, to, Inbound)
		cancel()
		if dialErr == nil {
			return raw, relay, nil
		}
		err = fault.New("relay", fault.Unreachable, "%s: %v", relay.Short(), dialErr)
	}
	return nil, cluster.PeerID{}, err
}

// relaysTo returns the members that have links with this peer and with another one, the fastest first.
func (n *Net) relaysTo(ctx context.Context, to cluster.PeerID) []cluster.PeerID {
	n.mu.Lock()
	ids := slices.Collect(maps.Keys(n.links))
	n.mu.Unlock()

	type relayCandidate struct {
		conn *conn
		rtt  time.Duration // of both links together
	}
	var candidates []relayCandidate
	for _, id := range ids {
		if c := n.unrelayedControl(id); c != nil && id != to {
			candidates = append(candidates, relayCandidate{c, n.RTT(id)})
		}
	}
	byRTT := func(a, b relayCandidate) int {
		return cmp.Or(cmp.Compare(a.rtt, b.rtt), a.conn.peer.Compare(b.conn.peer))
	}
	slices.SortFunc(candidates, byRTT)
	candidates = candidates[:min(len(candidates), relayCandidatesMax)]

	deadline := time.Now().Add(n.ScaleTimeout(relayQueryTimeout))
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var wg sync.WaitGroup
	for i := range candidates {
		wg.Go(func() {
			var answer relayReachabilityReply
			result := candidates[i].conn.roundTrip(ctx, &relayReachabilityQuery{to}, deadline)
			if result.err == nil {
				result.err = result.body.DecodeInto(&answer)
			}
			candidates[i].rtt += answer.rtt
			if result.err != nil || !answer.hasLink {
				candidates[i].conn = nil
			}
		})
	}
	wg.Wait()
	candidates = slices.DeleteFunc(candidates, func(r relayCandidate) bool { return r.conn == nil })
	slices.SortFunc(candidates, byRTT)
	found := make([]cluster.PeerID, len(candidates))
	for i, r := range candidates {
		found[i] = r.conn.peer
	}
	return found
}

// dialPassThrough returns a TCP connection that server serves itself, or passes on to another member. It reaches server
// without a relay.
func (n *Net) dialPassThrough(ctx context.Context, server, to cluster.PeerID, worstKind ConnKind) (net.Conn, error) {
	opened, err := n.openConn(ctx, server, protoPass, Direct, worstKind)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { opened.raw().Close() })
	answer := make([]byte, 1)
	if _, err = opened.tls.Write(to[:]); err == nil {
		_, err = io.ReadFull(opened.tls, answer)
	}

	// ctx has ended and closed the connection, whatever the answer was.
	if !stop() {
		return nil, contextError(ctx)
	}

	if err == nil && answer[0] != passAccepted {
		err = fault.New("pass", fault.Unreachable, "%s cannot reach %s", server.Short(), to.Short())
	}
	if err != nil {
		opened.raw().Close()
		return nil, err
	}
	return opened.raw(), nil
}

// Answers to a request for protoPass.
const (
	passRefused  = 0
	passAccepted = 1
)

// servePassThrough serves a connection for protoPass that another member has opened.
func (n *Net) servePassThrough(ctx context.Context, c *tls.Conn, pending *unidentifiedConn, from cluster.PeerID) {
	var to cluster.PeerID
	c.SetDeadline(time.Now().Add(n.ScaleTimeout(n.opts.Handshake)))
	_, err := io.ReadFull(c, to[:])
	if err == nil && to == n.self {
		if _, err = c.Write([]byte{passAccepted}); err == nil {
			c.SetDeadline(time.Time{})
			inner := &unidentifiedConn{
				conn:      pending.conn,
				host:      pending.host,
				acceptSeq: pending.acceptSeq,
				viaPeer:   from,
			}
			n.trackUnidentified(inner)
			n.serveAccepted(ctx, inner)
			return
		}
	}

	if err == nil {
		err = n.relayConn(ctx, c, pending.conn, from, to)
	}
	if err != nil {
		n.opts.Log.Debug("nothing relayed", "from", from.Short(), "to", to.Short(), "err", err)
	}
	pending.conn.Close()
}

// relayConn connects from, at the other end of c, with another member until one of them ends the connection.
func (n *Net) relayConn(ctx context.Context, c *tls.Conn, raw net.Conn, from, to cluster.PeerID) error {
	relayed := n.relays.register(from, to, raw)
	defer relayed.unregister()
	target, err := n.dialRelayTarget(ctx, to)
	if err != nil {
		c.Write([]byte{passRefused})
		return err
	}
	defer target.Close()
	if !relayed.addEnd(target) {
		return fault.New("relay", fault.Busy, "too many connections")
	}

	if _, err := c.Write([]byte{passAccepted}); err != nil {
		return err
	}
	c.SetDeadline(time.Time{})
	n.opts.Log.Debug("relaying", "from", from.Short(), "to", to.Short())

	defer context.AfterFunc(ctx, relayed.closeEnds)()
	var wg sync.WaitGroup
	wg.Go(func() { relayed.copy(target, raw) })
	wg.Go(func() { relayed.copy(raw, target) })
	wg.Wait()
	return nil
}

// dialRelayTarget returns a TCP connection that a member serves for somebody else. It does not look for a member to
// which there is no link.
func (n *Net) dialRelayTarget(ctx context.Context, to cluster.PeerID) (net.Conn, error) {
	if !n.opts.Allowed(to) || (n.unrelayedControl(to) == nil && n.inboundControl(to) == nil) {
		return nil, fault.New("relay", fault.Unreachable, "no link with %s", to.Short())
	}
	ctx, cancel := context.WithTimeout(ctx, n.ScaleTimeout(n.opts.Handshake))
	defer cancel()
	return n.dialPassThrough(ctx, to, to, Inbound)
}
