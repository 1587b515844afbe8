package peer

import (
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
	"dfs/net/wire"
)

// outboundConnPool holds the connections that this side dials to one peer: one slot for control, and some for bulk.
type outboundConnPool struct {
	control       redialingConnSlot
	bulk          [bulkConns]redialingConnSlot
	expressSlot   redialingConnSlot // a further bulk slot; see outboundConnPool.expressConnFor
	nextBulk      atomic.Uint32     // selects the next bulk slot
	rtt           atomic.Int64      // smoothed round-trip time in nanoseconds
	minRTT        atomic.Int64      // see Net.Distance
	pingDelays    latency.DelayEstimator
	lastAddr      atomic.Value  // string: the address that answered last
	usedSinceTick atomic.Bool   // a call or notice has used the link
	activeCalls   atomic.Int32  // calls in progress
	requestBytes  atomic.Int64  // bytes of their requests
	payloadBytes  atomic.Int64  // bytes of their payloads, also while they wait for a dial
	answerBytes   atomic.Int64  // bytes of their answers that have begun to arrive
	fetchedBytes  atomic.Uint64 // see Net.FetchedBytes
	isExternal    atomic.Bool   // see Net.IsExternal
	brokeAt       atomic.Int64  // see Net.BrokeWithin; clock
}

// redialingConnSlot keeps one connection to a peer. It dials when a call or notice needs the connection, and again
// after the connection broke, but not during a back-off.
type redialingConnSlot struct {
	net     *Net
	peer    cluster.PeerID
	link    *outboundConnPool
	control *redialingConnSlot // the control slot of a bulk slot, whose pings cover both; nil for the control slot

	mu            sync.Mutex
	conn          *conn          // the latest one; may have ended
	dialDone      chan struct{}  // closed when the dial in progress ends; nil if there is none
	dialStartedAt int64          // start of that dial; clock
	wantedRelay   cluster.PeerID // the relay of the control connection at the start of the latest dial; zero: none
	failures      int            // failed dials, or silent links, in a row
	nextDialAt    int64          // no dial before this time; clock
	lastErr       error          // the last failure
}

// link returns the link to a peer. It makes one if there is none.
func (n *Net) link(to cluster.PeerID) *outboundConnPool {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.links[to]
	if l == nil {
		l = &outboundConnPool{}
		l.control = redialingConnSlot{net: n, peer: to, link: l}
		for _, slot := range l.bulkSlots() {
			*slot = redialingConnSlot{net: n, peer: to, link: l, control: &l.control}
		}
		n.links[to] = l
	}
	return l
}

// findLink returns the link to a peer, or nil.
func (n *Net) findLink(id cluster.PeerID) *outboundConnPool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.links[id]
}

// LinkState is the state of the control link to one peer.
type LinkState struct {
	Peer  cluster.PeerID
	Up    bool
	RTT   time.Duration // smoothed; zero if never measured
	Fails int           // failed dials since it was last up
	Err   error         // error of the last failed dial; nil when up

	Refused      bool // the last dial failed because the peer does not regard this one as a member
	BadCertDates bool // or because its certificate is not valid now by this machine's clock
}

// isCertRefused reports whether the other side has refused our certificate. The standard library returns that as a TLS
// alert.
func isCertRefused(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate")
}

// isCertDateError reports whether this side has refused a certificate because of its dates.
func isCertDateError(err error) bool {
	var invalid x509.CertificateInvalidError
	return errors.As(err, &invalid) && invalid.Reason == x509.Expired
}

// ConnKindTo returns how a peer is reached, and the relay if there is one; 0 without a link.
func (n *Net) ConnKindTo(to cluster.PeerID) (kind ConnKind, relay cluster.PeerID) {
	l := n.findLink(to)
	if l == nil {
		return 0, relay
	}
	return l.control.connKind()
}

// connKind is Net.ConnKindTo for the connection of one slot.
func (s *redialingConnSlot) connKind() (kind ConnKind, relay cluster.PeerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn == nil || s.conn.ctx.Err() != nil {
		return 0, relay
	}
	return s.conn.kind, s.conn.relay
}

// BrokeWithin reports whether a connection to a peer has ended, or dials have begun to fail, within the given time. A
// restart of its daemon looks like that. A link that falls silent does not count.
func (n *Net) BrokeWithin(to cluster.PeerID, within time.Duration) bool {
	l := n.findLink(to)
	return l != nil && l.brokeAt.Load() != 0 && time.Duration(n.clock()-l.brokeAt.Load()) < within
}

// IsRelayed reports whether a peer is reached by way of a third one.
func (n *Net) IsRelayed(to cluster.PeerID) bool {
	kind, _ := n.ConnKindTo(to)
	return kind == Relayed
}

// IsExternal reports whether a peer is reached over a network, and not by loopback. Before the first connection, its
// addresses decide.
func (n *Net) IsExternal(to cluster.PeerID) bool {
	if l := n.findLink(to); l != nil && l.rtt.Load() != 0 {
		return l.isExternal.Load()
	}
	return !slices.ContainsFunc(n.opts.Addrs(to), func(text string) bool {
		a, err := netip.ParseAddrPort(text)
		return err == nil && a.Addr().IsLoopback()
	})
}

func isLoopback(c net.Conn) bool {
	local, _ := c.LocalAddr().(*net.TCPAddr)
	remote, _ := c.RemoteAddr().(*net.TCPAddr)
	return local != nil && remote != nil && (remote.IP.IsLoopback() || remote.IP.Equal(local.IP))
}

// Links returns the state of every link that was ever needed, by id.
func (n *Net) Links() []LinkState {
	n.mu.Lock()
	links := slices.Collect(maps.Values(n.links))
	n.mu.Unlock()
	states := make([]LinkState, 0, len(links))
	for _, l := range links {
		slot := &l.control
		slot.mu.Lock()
		s := LinkState{Peer: slot.peer, RTT: time.Duration(l.rtt.Load()), Fails: slot.failures, Err: slot.lastErr}
		s.Up = slot.conn != nil && slot.conn.ctx.Err() == nil
		slot.mu.Unlock()
		s.Refused = !s.Up && isCertRefused(s.Err)
		s.BadCertDates = !s.Up && isCertDateError(s.Err)
		states = append(states, s)
	}
	slices.SortFunc(states, func(a, b LinkState) int { return a.Peer.Compare(b.Peer) })
	return states
}

// pickSlot returns the slot for a call.
func (p *outboundConnPool) pickSlot(bulk bool) *redialingConnSlot {
	if !bulk {
		return &p.control
	}
	return &p.bulk[p.nextBulk.Add(1)%bulkConns]
}

// liveConnFor returns a live connection for a bulk request, or nil if the request must wait for a dial. To open a
// connection takes several round trips. Meanwhile another bulk connection serves, and the control connection for a few
// bytes.
func (p *outboundConnPool) liveConnFor(req wire.Message) *conn {
	control := p.control.peek()
	if control == nil {
		return nil
	}
	for range p.bulk {
		if c := p.pickSlot(true).peek(); c != nil {
			return c
		}
	}
	if bytes := payloadBytes(req); bytes > 0 && bytes <= inlineSendMax { // its answer is short, too
		return control
	}
	return nil
}

// expressConnFor returns the express connection if req is brief and the others may be full, or else nil. The request
// that loads the link begins the dial, because a handshake is slow once the link is full.
func (p *outboundConnPool) expressConnFor(ctx context.Context, req wire.Message) *conn {
	if p.payloadBytes.Load() < linkFullBytes || p.control.peek() == nil {
		return nil
	}
	c := p.expressSlot.peek()
	if b, ok := req.(ExpressBulkRequest); !ok || !b.Brief() {
		return nil
	}
	if c == nil {
		ctx, cancel := context.WithTimeout(ctx, expressWait)
		defer cancel()
		c, _ = p.expressSlot.get(ctx) // otherwise another connection serves
	}
	return c
}

func payloadBytes(m wire.Message) (bytes int64) {
	if b, ok := m.(wire.BulkMessage); ok {
		for _, p := range b.Payload() {
			bytes += int64(len(p))
		}
	}
	return bytes
}

// get returns a live connection. If necessary it waits for a dial, but only for a short time if the previous dial
// failed or the old connection still lives. During a back-off it fails at once. After errConnRetired, ask again.
func (s *redialingConnSlot) get(ctx context.Context) (*conn, error) {
	// Only the control connection is pinged often, so a bulk connection is used only while that one lives.
	if s.control != nil {
		if _, err := s.control.get(ctx); err != nil {
			return nil, err
		}
	}

	c, dialDone, waitBriefly, err := s.connOrDial()
	if c != nil || err != nil {
		return c, err
	}

	var limit <-chan time.Time
	if waitBriefly {
		timer := time.NewTimer(latency.ScaleTimeout(redialWait, s.net.effectiveDelay(s.link.delay())))
		defer timer.Stop()
		limit = timer.C
	}
	select {
	case <-dialDone:
	case <-limit:
	case <-ctx.Done():
		return nil, contextError(ctx)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.conn != nil && s.conn.ctx.Err() == nil:
		return s.conn, nil
	case s.lastErr != nil:
		return nil, unreachableError(s.peer, s.lastErr)
	case s.conn == nil || s.conn.wasReplaced():
		return nil, errConnRetired
	}
	return nil, unreachableError(s.peer, context.Cause(s.conn.ctx))
}

// connOrDial returns the live connection, or the dial to wait for and whether to wait only briefly, or an error. It
// starts a dial if there is none. It also dials for a live bulk connection if the control connection has changed its
// relay, because the old relay could die unnoticed. It does so once for each change, or every call might dial.
func (s *redialingConnSlot) connOrDial() (c *conn, dialDone <-chan struct{}, waitBriefly bool, err error) {
	ctx, err := s.net.runContext()
	if err != nil {
		return nil, nil, false, err
	}
	var controlKind ConnKind
	var controlRelay cluster.PeerID
	if s.control != nil {
		controlKind, controlRelay = s.control.connKind()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	live := s.conn != nil && s.conn.ctx.Err() == nil
	if live && s.dialDone == nil && (controlKind == 0 || controlRelay == s.conn.relay ||
		controlRelay == s.wantedRelay || s.net.clock() < s.nextDialAt) {
		return s.conn, nil, false, nil
	}

	if s.dialDone == nil {
		if s.net.clock() < s.nextDialAt {
			return nil, nil, false, unreachableError(s.peer, s.lastErr)
		}
		done := make(chan struct{})
		if !s.net.spawn(func() { s.connect(ctx, done) }) {
			return nil, nil, false, fault.New("transport", fault.Closed, "stopped")
		}
		s.dialDone = done
		s.dialStartedAt = s.net.clock()
		s.wantedRelay = controlRelay
	}
	// A bulk connection falls silent with its control connection. That one is up again, so this dial will succeed.
	controlRecovered := s.control != nil && isSilenceError(s.lastErr)
	return nil, s.dialDone, (s.failures > 0 && !controlRecovered) || live, nil
}

// peek returns the live connection or nil. Like get, it starts a dial if necessary.
func (s *redialingConnSlot) peek() *conn {
	c, _, _, _ := s.connOrDial()
	return c
}

// connect dials once, wakes the waiting calls and runs the connection.
func (s *redialingConnSlot) connect(ctx context.Context, done chan struct{}) {
	limit := latency.ScaleTimeout(s.net.opts.Handshake, s.net.effectiveDelay(s.link.delay()))
	hctx, cancel := context.WithTimeout(ctx, limit)
	c, err := s.handshake(hctx)
	cancel()

	hctx, cancel = context.WithTimeout(ctx, limit) // the handshake may have taken nearly all of its time
	if err == nil {
		// The server checks our certificate after our side of the handshake has ended: only its first answer proves
		// that it has accepted us.
		firstPong := make(chan struct{})
		c.onPong = s.newPongHandler(sync.OnceFunc(func() { close(firstPong) }))
		if !s.net.spawn(func() { c.run(ctx); s.handleConnEnd(c) }) {
			c.close(fault.New("link", fault.Closed, "transport stopped"))
			err = context.Cause(c.ctx)
		} else {
			c.ping()
			select {
			case <-firstPong:
			case <-c.ctx.Done():
				err = context.Cause(c.ctx)
			case <-hctx.Done():
				err = fault.New("link", fault.Timeout, "no answer to the first ping")
				c.close(err)
			}
		}
	}
	cancel()

	if s.control == nil {
		s.net.recordDialResult(s.peer, err) // before the waiting calls return, whose callers may ask for it
	}

	s.mu.Lock()
	old := s.conn
	oldIsLive := old != nil && old.ctx.Err() == nil // see connOrDial: it stays unless the dial has succeeded
	if err == nil {
		s.conn = c
		s.failures = 0
		s.lastErr = nil
		if s.control == nil {
			s.net.counters.forPeer(s.peer).controlDials.Add(1)
		}
	} else {
		if !oldIsLive {
			s.conn = nil
		}
		if !oldIsLive && s.failures == 0 {
			s.link.brokeAt.Store(s.net.clock())
		}
		s.backOff(err)
	}
	s.dialDone = nil
	s.mu.Unlock()
	close(done)

	if oldIsLive && err == nil {
		old.closeWhenIdle(errReplaced)
	}
	if s.control == nil && err == nil && c.kind > Direct {
		s.net.spawn(func() { s.upgradeWhenPossible(ctx, c) })
	}
	if err != nil {
		s.net.opts.Log.Debug("dial failed", "peer", s.peer.Short(), "err", err)
	}
}

func (s *redialingConnSlot) backOff(err error) { // with mu held
	s.failures++
	s.lastErr = err
	s.nextDialAt = s.net.clock() + int64(s.net.opts.backoff(s.failures))
}

// handleConnEnd handles the end of a connection. If the peer fell silent, that counts as a failed dial, because the
// next dial would hang too.
func (s *redialingConnSlot) handleConnEnd(c *conn) {
	if !isSilenceError(context.Cause(c.ctx)) {
		return
	}
	s.mu.Lock()
	if s.conn == c {
		s.backOff(context.Cause(c.ctx))
	}
	s.mu.Unlock()

	// The pings of the control connection stand for the bulk connections, so these end too.
	for _, slot := range s.link.bulkSlots() {
		slot.closeConn(context.Cause(c.ctx))
	}
	if s.control == nil {
		s.net.closeRetiredConns(s.peer)
	}
}

// resetBackoff ends the back-off, because the peer has just shown that it is alive.
func (s *redialingConnSlot) resetBackoff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nextDialAt = 0
	s.link.usedSinceTick.Store(true) // if the peer has restarted or moved, this side's connection is dead
}

// closeConn ends a bulk connection whose control connection has died.
func (s *redialingConnSlot) closeConn(err error) {
	s.mu.Lock()
	c := s.conn
	s.mu.Unlock()
	if c != nil {
		c.close(err)
	}
}

// handshake dials the peer and verifies its certificate.
func (s *redialingConnSlot) handshake(ctx context.Context) (*conn, error) {
	proto := protoControl
	bestKind := Direct
	worstKind := Relayed
	if s.control != nil {
		var cancel context.CancelFunc
		ctx, cancel = s.control.cancelOnSilence(ctx)
		defer cancel()
		kind, _ := s.control.connKind()
		proto = protoBulk
		worstKind = max(kind, Inbound)
		if kind == Relayed { // pings through a relay would not notice the death of a direct connection
			bestKind = Relayed
		}
	}

	opened, err := s.net.openConn(ctx, s.peer, proto, bestKind, worstKind)
	if err != nil {
		return nil, err
	}

	c := newConn(s.net, opened.tls, opened.rawConn, s.peer, s.control != nil, true)
	c.kind = opened.kind
	c.relay = opened.relay
	c.link = s.link
	c.rawConn.relayed = c.kind == Relayed
	if c.bulk {
		c.rawConn.fetchedBytes = &s.link.fetchedBytes
	} else {
		s.link.isExternal.Store(!isLoopback(c.rawConn))
	}

	c.greet() // before watchConns can ping
	if !s.net.addConn(c) {
		opened.raw().Close()
		return nil, fault.New("dial", fault.Closed, "transport stopped")
	}
	return c, nil
}

// cancelOnSilence returns a context for a bulk dial, which ends when the connection of the control slot s falls silent.
// The dial would hang, and hold up the calls that the next control connection could serve by another way.
func (s *redialingConnSlot) cancelOnSilence(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	s.mu.Lock()
	c := s.conn
	s.mu.Unlock()
	if c == nil {
		return ctx, cancel
	}
	stop := context.AfterFunc(c.ctx, func() {
		if isSilenceError(context.Cause(c.ctx)) {
			cancel()
		}
	})
	return ctx, func() { stop(); cancel() }
}

// newPongHandler returns a function to call for each answer to a ping, with the clock time at which the ping was sent.
// That function updates the round-trip time and then calls onPong.
func (s *redialingConnSlot) newPongHandler(onPong func()) func(sent int64) {
	var minRTT int64 // of this connection alone, because a machine may have moved since the last one
	return func(sent int64) {
		if s.control == nil {
			now := s.net.clock()
			took := max(now-sent, 1)
			s.link.pingDelays.Observe(time.Duration(now), time.Duration(took))
			minRTT = nextMinRTT(minRTT, took)
			s.link.minRTT.Store(minRTT)
			if old := s.link.rtt.Load(); old != 0 {
				took = max(old+(took-old)/8, 1)
			}
			s.link.rtt.Store(took)
		}
		onPong()
	}
}

// unreachableError returns the error of a call that found no link. It contains the cause as text, because the kind of
// the cause describes the link, not the call.
func unreachableError(peer cluster.PeerID, cause error) error {
	return fault.New("call", fault.Unreachable, "%s: %v", peer.Short(), cause)
}

// nextMinRTT follows shorter round trips at once, and longer ones by a hundredth with each ping.
func nextMinRTT(minRTT, took int64) int64 {
	if minRTT == 0 {
		return took
	}
	return min(took, minRTT+minRTT/100)
}
