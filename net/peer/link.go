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

// link holds the connections that this side dials to one peer: one pipe for control, and some for bulk.
type link struct {
	control  pipe
	bulk     [bulkConns]pipe
	express  pipe          // a further bulk pipe; see link.overtaking
	turn     atomic.Uint32 // selects the next bulk pipe
	rtt      atomic.Int64  // smoothed round-trip time in nanoseconds
	least    atomic.Int64  // see Net.Distance
	pings    latency.Delay
	at       atomic.Value  // string: the address that answered last
	used     atomic.Bool   // since the last tick
	asking   atomic.Int32  // calls in progress
	sending  atomic.Int64  // bytes of their requests
	payloads atomic.Int64  // bytes of their payloads, also while they wait for a dial
	fetching atomic.Int64  // bytes of their answers that have begun to arrive
	fetched  atomic.Uint64 // see Net.Fetched
	external atomic.Bool   // see Net.External
	broke    atomic.Int64  // see Net.Broke; clock
}

// pipe keeps one connection to a peer. It dials when a call or notice needs the connection, and again after the
// connection broke, but not during a back-off.
type pipe struct {
	net  *Net
	peer cluster.PeerID
	link *link
	lead *pipe // the control pipe of a bulk pipe, whose pings cover both; nil for the control pipe

	mu     sync.Mutex
	conn   *conn          // the latest one; may have ended
	dial   chan struct{}  // closed when the dial in progress ends; nil if there is none
	began  int64          // start of that dial; clock
	wanted cluster.PeerID // the relay of the control connection at the start of the latest dial; zero: none
	fails  int            // failed dials, or silent links, in a row
	after  int64          // no dial before this time; clock
	failed error          // the last failure
}

// link returns the link to a peer. It makes one if there is none.
func (n *Net) link(to cluster.PeerID) *link {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.links[to]
	if l == nil {
		l = &link{}
		l.control = pipe{net: n, peer: to, link: l}
		for _, p := range l.bulks() {
			*p = pipe{net: n, peer: to, link: l, lead: &l.control}
		}
		n.links[to] = l
	}
	return l
}

// known returns the link to a peer, or nil.
func (n *Net) known(id cluster.PeerID) *link {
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

// refused reports whether the other side has refused our certificate. The standard library returns that as a TLS
// alert.
func refused(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate")
}

// isCertDateError reports whether this side has refused a certificate because of its dates.
func isCertDateError(err error) bool {
	var invalid x509.CertificateInvalidError
	return errors.As(err, &invalid) && invalid.Reason == x509.Expired
}

// Way returns how a peer is reached, and the relay if there is one; 0 without a link.
func (n *Net) Way(to cluster.PeerID) (w Way, by cluster.PeerID) {
	l := n.known(to)
	if l == nil {
		return 0, by
	}
	return l.control.way()
}

// way is Net.Way for the connection of one pipe.
func (p *pipe) way() (w Way, by cluster.PeerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn == nil || p.conn.ctx.Err() != nil {
		return 0, by
	}
	return p.conn.way, p.conn.by
}

// Broke reports whether a connection to a peer has ended, or dials have begun to fail, within the given time. A restart
// of its daemon looks like that. A link that falls silent does not count.
func (n *Net) Broke(to cluster.PeerID, within time.Duration) bool {
	l := n.known(to)
	return l != nil && l.broke.Load() != 0 && time.Duration(n.clock()-l.broke.Load()) < within
}

// Relayed reports whether a peer is reached by way of a third one.
func (n *Net) Relayed(to cluster.PeerID) bool {
	w, _ := n.Way(to)
	return w == Relayed
}

// External reports whether a peer is reached over a network, and not by loopback. Before the first connection, its
// addresses decide.
func (n *Net) External(to cluster.PeerID) bool {
	if l := n.known(to); l != nil && l.rtt.Load() != 0 {
		return l.external.Load()
	}
	return !slices.ContainsFunc(n.o.Addrs(to), func(text string) bool {
		a, err := netip.ParseAddrPort(text)
		return err == nil && a.Addr().IsLoopback()
	})
}

func isLoopback(c net.Conn) bool {
	here, _ := c.LocalAddr().(*net.TCPAddr)
	there, _ := c.RemoteAddr().(*net.TCPAddr)
	return here != nil && there != nil && (there.IP.IsLoopback() || there.IP.Equal(here.IP))
}

// Links returns the state of every link that was ever needed, by id.
func (n *Net) Links() []LinkState {
	n.mu.Lock()
	all := slices.Collect(maps.Values(n.links))
	n.mu.Unlock()
	states := make([]LinkState, 0, len(all))
	for _, l := range all {
		p := &l.control
		p.mu.Lock()
		s := LinkState{Peer: p.peer, RTT: time.Duration(l.rtt.Load()), Fails: p.fails, Err: p.failed}
		s.Up = p.conn != nil && p.conn.ctx.Err() == nil
		p.mu.Unlock()
		s.Refused = !s.Up && refused(s.Err)
		s.BadCertDates = !s.Up && isCertDateError(s.Err)
		states = append(states, s)
	}
	slices.SortFunc(states, func(a, b LinkState) int { return a.Peer.Compare(b.Peer) })
	return states
}

// pipe returns the pipe for a call.
func (l *link) pipe(bulk bool) *pipe {
	if !bulk {
		return &l.control
	}
	return &l.bulk[l.turn.Add(1)%bulkConns]
}

// open returns a live connection for a bulk request, or nil if the request must wait for a dial. To open a connection
// takes several round trips. Meanwhile another bulk connection serves, and the control connection for little bytes.
func (l *link) open(req wire.Message) *conn {
	control := l.control.peek()
	if control == nil {
		return nil
	}
	for range l.bulk {
		if c := l.pipe(true).peek(); c != nil {
			return c
		}
	}
	if bytes := payloadBytes(req); bytes > 0 && bytes <= promptMax { // its answer is short, too
		return control
	}
	return nil
}

// overtaking returns the express connection if req is brief and the others may be full, or else nil. The request that
// loads the link begins the dial, because a handshake is slow once the link is full.
func (l *link) overtaking(ctx context.Context, req wire.Message) *conn {
	if l.payloads.Load() < loadBytes || l.control.peek() == nil {
		return nil
	}
	c := l.express.peek()
	if b, ok := req.(Brief); !ok || !b.Brief() {
		return nil
	}
	if c == nil {
		ctx, cancel := context.WithTimeout(ctx, expressWait)
		defer cancel()
		c, _ = l.express.get(ctx) // otherwise another connection serves
	}
	return c
}

func payloadBytes(m wire.Message) (bytes int64) {
	if b, ok := m.(wire.Bulk); ok {
		for _, p := range b.Payload() {
			bytes += int64(len(p))
		}
	}
	return bytes
}

// get returns a live connection. If necessary it waits for a dial, but only for a short time if the previous dial
// failed or the old connection still lives. During a back-off it fails at once. After errLeft, ask again.
func (p *pipe) get(ctx context.Context) (*conn, error) {
	if p.lead != nil {
		if _, err := p.lead.get(ctx); err != nil {
			return nil, err
		}
	}

	c, dial, briefly, err := p.look()
	if c != nil || err != nil {
		return c, err
	}

	var limit <-chan time.Time
	if briefly {
		timer := time.NewTimer(latency.Stretch(redialWait, p.net.orCongested(p.link.delay())))
		defer timer.Stop()
		limit = timer.C
	}
	select {
	case <-dial:
	case <-limit:
	case <-ctx.Done():
		return nil, contextError(ctx)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.conn != nil && p.conn.ctx.Err() == nil:
		return p.conn, nil
	case p.failed != nil:
		return nil, unreachable(p.peer, p.failed)
	case p.conn == nil || p.conn.left():
		return nil, errLeft
	}
	return nil, unreachable(p.peer, context.Cause(p.conn.ctx))
}

// look returns the live connection, or the dial to wait for and whether to wait only briefly, or an error. It
// starts a dial if there is none. It also dials for a live bulk connection if the control connection has changed its
// relay, because the old relay could die unnoticed. It does so once for each change, or every call might dial.
func (p *pipe) look() (c *conn, dial <-chan struct{}, briefly bool, err error) {
	ctx, err := p.net.running()
	if err != nil {
		return nil, nil, false, err
	}
	var pinged Way
	var by cluster.PeerID
	if p.lead != nil {
		pinged, by = p.lead.way()
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	live := p.conn != nil && p.conn.ctx.Err() == nil
	if live && p.dial == nil && (pinged == 0 || by == p.conn.by || by == p.wanted || p.net.clock() < p.after) {
		return p.conn, nil, false, nil
	}

	if p.dial == nil {
		if p.net.clock() < p.after {
			return nil, nil, false, unreachable(p.peer, p.failed)
		}
		done := make(chan struct{})
		if !p.net.own(func() { p.connect(ctx, done) }) {
			return nil, nil, false, fault.New("transport", fault.Closed, "stopped")
		}
		p.dial = done
		p.began = p.net.clock()
		p.wanted = by
	}
	// A bulk connection falls silent with its control connection. That one is up again, so this dial will succeed.
	revived := p.lead != nil && silent(p.failed)
	return nil, p.dial, (p.fails > 0 && !revived) || live, nil
}

// peek returns the live connection or nil. Like get, it starts a dial if necessary.
func (p *pipe) peek() *conn {
	c, _, _, _ := p.look()
	return c
}

// connect dials once, wakes the waiting calls and runs the connection.
func (p *pipe) connect(ctx context.Context, done chan struct{}) {
	limit := latency.Stretch(p.net.o.Handshake, p.net.orCongested(p.link.delay()))
	hctx, cancel := context.WithTimeout(ctx, limit)
	c, err := p.handshake(hctx)
	cancel()

	hctx, cancel = context.WithTimeout(ctx, limit) // the handshake may have taken nearly all of its time
	if err == nil {
		// The server checks our certificate after our side of the handshake has ended: only its first answer proves
		// that it has accepted us.
		up := make(chan struct{})
		c.pong = p.measure(sync.OnceFunc(func() { close(up) }))
		if !p.net.own(func() { c.run(ctx); p.lost(c) }) {
			c.close(fault.New("link", fault.Closed, "transport stopped"))
			err = context.Cause(c.ctx)
		} else {
			c.ping()
			select {
			case <-up:
			case <-c.ctx.Done():
				err = context.Cause(c.ctx)
			case <-hctx.Done():
				err = fault.New("link", fault.Timeout, "no answer to the first ping")
				c.close(err)
			}
		}
	}
	cancel()

	if p.lead == nil {
		p.net.dialled(p.peer, err) // before the waiting calls return, whose callers may ask for it
	}

	p.mu.Lock()
	old := p.conn
	live := old != nil && old.ctx.Err() == nil // see look: it stays unless the dial has succeeded
	if err == nil {
		p.conn = c
		p.fails = 0
		p.failed = nil
		if p.lead == nil {
			p.net.tallies.of(p.peer).opened.Add(1)
		}
	} else {
		if !live {
			p.conn = nil
		}
		if !live && p.fails == 0 {
			p.link.broke.Store(p.net.clock())
		}
		p.backOff(err)
	}
	p.dial = nil
	p.mu.Unlock()
	close(done)

	if live && err == nil {
		old.leave(errReplaced)
	}
	if p.lead == nil && err == nil && c.way > Direct {
		p.net.own(func() { p.improve(ctx, c) })
	}
	if err != nil {
		p.net.o.Log.Debug("dial failed", "peer", p.peer.Short(), "err", err)
	}
}

func (p *pipe) backOff(err error) { // with mu held
	p.fails++
	p.failed = err
	p.after = p.net.clock() + int64(p.net.o.backoff(p.fails))
}

// lost handles the end of a connection. If the peer fell silent, that counts as a failed dial, because the next dial
// would hang too.
func (p *pipe) lost(c *conn) {
	if !silent(context.Cause(c.ctx)) {
		return
	}
	p.mu.Lock()
	if p.conn == c {
		p.backOff(context.Cause(c.ctx))
	}
	p.mu.Unlock()
	for _, q := range p.link.bulks() {
		q.cut(context.Cause(c.ctx))
	}
	if p.lead == nil {
		p.net.cutLeaving(p.peer)
	}
}

// hear ends the back-off, because the peer has just shown that it is alive.
func (p *pipe) hear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.after = 0
	p.link.used.Store(true) // if the peer has restarted or moved, this side's connection is dead
}

// cut ends a bulk connection whose control connection has died.
func (p *pipe) cut(err error) {
	p.mu.Lock()
	c := p.conn
	p.mu.Unlock()
	if c != nil {
		c.close(err)
	}
}

// handshake dials the peer and verifies its certificate.
func (p *pipe) handshake(ctx context.Context) (*conn, error) {
	proto := protoControl
	best := Direct
	worst := Relayed
	if p.lead != nil {
		var cancel context.CancelFunc
		ctx, cancel = p.lead.untilSilent(ctx)
		defer cancel()
		way, _ := p.lead.way()
		proto = protoBulk
		worst = max(way, Inbound)
		if way == Relayed { // pings through a relay would not notice the death of a direct connection
			best = Relayed
		}
	}

	l, err := p.net.open(ctx, p.peer, proto, best, worst)
	if err != nil {
		return nil, err
	}

	c := newConn(p.net, l.tls, l.wire, p.peer, p.lead != nil, true)
	c.way = l.way
	c.by = l.by
	c.link = p.link
	c.wire.relayed = c.way == Relayed
	if c.bulk {
		c.wire.fetched = &p.link.fetched
	} else {
		p.link.external.Store(!isLoopback(c.wire))
	}

	c.greet() // before watch can ping
	if !p.net.add(c) {
		l.raw().Close()
		return nil, fault.New("dial", fault.Closed, "transport stopped")
	}
	return c, nil
}

// untilSilent returns a context for a bulk dial, which ends when the connection of the control pipe p falls silent.
// The dial would hang, and hold up the calls that the next control connection could serve by another way.
func (p *pipe) untilSilent(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	p.mu.Lock()
	c := p.conn
	p.mu.Unlock()
	if c == nil {
		return ctx, cancel
	}
	stop := context.AfterFunc(c.ctx, func() {
		if silent(context.Cause(c.ctx)) {
			cancel()
		}
	})
	return ctx, func() { stop(); cancel() }
}

// measure returns a function to call for each answer to a ping, with the clock time at which the ping was sent. That
// function updates the round-trip time and then calls first.
func (p *pipe) measure(first func()) func(sent int64) {
	var least int64 // of this connection alone, because a machine may have moved since the last one
	return func(sent int64) {
		if p.lead == nil {
			now := p.net.clock()
			took := max(now-sent, 1)
			p.link.pings.Took(time.Duration(now), time.Duration(took))
			least = nextLeast(least, took)
			p.link.least.Store(least)
			if old := p.link.rtt.Load(); old != 0 {
				took = max(old+(took-old)/8, 1)
			}
			p.link.rtt.Store(took)
		}
		first()
	}
}

// unreachable returns the error of a call that found no link. It contains the cause as text, because the kind of the
// cause describes the link, not the call.
func unreachable(peer cluster.PeerID, cause error) error {
	return fault.New("call", fault.Unreachable, "%s: %v", peer.Short(), cause)
}

// nextLeast follows shorter round trips at once, and longer ones by a hundredth with each ping.
func nextLeast(least, took int64) int64 {
	if least == 0 {
		return took
	}
	return min(took, least+least/100)
}
