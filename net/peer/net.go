package peer

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
	"dfs/net/wire"
)

// Net is the Transport of real clusters: TCP, TLS 1.3, a certificate on both ends, one port.
//
// A peer dials the connections for its own requests and notices, one for control and some for bulk, and the other side
// answers on them. So two peers that both send requests have two sets of connections, and need not agree on a shared
// one. All notices use the control connection. A peer that cannot dial another gets such connections all the same, see
// ConnKind. ALPN names the purpose of a connection, see tls.go; only admission is open to callers without a
// certificate.
//
// A single small call costs two system calls, one TLS record and two switches between goroutines in each direction.
// Many calls at once cost less each, because a connection's writer flushes only when its queue is empty. A small
// notice costs the sender one system call and no switch. It costs the receiver two system calls, and no switch if its
// kind is registered with HandleInline. Only TLS copies payloads.
//
// Locks, in order; none is held during network operations:
//
//	redialingConnSlot.mu
//	    Net.mu
//	        conn.mu
//
// conn.writeMu and activityTrackingConn.mu are separate: they serialize writes.
type Net struct {
	opts       Options
	self       cluster.PeerID
	clockStart time.Time // start of clock
	wg         sync.WaitGroup

	// Set before Run, only read afterwards.
	routes        []handlerRoute
	inlineRoutes  []handlerRoute
	onJoin        func(context.Context, *tls.Conn)
	onGossip      func(net.Conn, cluster.PeerID)
	onPacket      func(cluster.PeerID, []byte)
	compatChecker CompatibilityChecker

	onOtherEpoch func(greeting []byte) (answer []byte)

	otherEpochs   otherEpochPeers
	lastKinds     connKindCache
	tickets       ticketTable
	relays        relayTrafficTracker
	counters      trafficCountersByPeer
	processPauses latency.DelayEstimator // of this process
	serverConfig  *tls.Config
	selfNotices   chan receivedNotice
	runStarted    chan struct{} // closed when Run starts

	acceptCount     atomic.Uint64 // connections accepted so far; numbers them in order
	checkedAt       atomic.Int64  // when watchConns last checked the connections; clock
	slowestDelay    atomic.Int64  // see SlowestDelay
	slowFrameAt     atomic.Int64  // when a frame last crawled, see receiptSlowFrame; clock
	pingQueuedAt    atomic.Int64  // when a ping last waited behind bulk bytes; clock
	transferCount   atomic.Uint64 // see TransferCount
	fetchedBytes    atomic.Uint64 // see FetchedBytes
	activeDialBacks atomic.Int32  // dials in progress for peers that asked for them
	wasDialled      atomic.Bool   // some member has dialled this peer
	indirectUseAt   atomic.Int64  // when a member last used a connection that it had not dialled; clock

	mu               sync.Mutex
	ln               net.Listener
	ctx              context.Context // context of Run; nil before Run and while closing
	runStartedAt     int64           // when Run started; clock
	stopped          bool
	links            map[cluster.PeerID]*outboundConnPool
	conns            map[*conn]struct{}
	inboundConns     map[cluster.PeerID][]*conn // accepted, oldest first
	inboundControls  map[cluster.PeerID]*conn   // the latest accepted control connection
	newestControlSeq map[cluster.PeerID]uint64  // number of the latest control connection ever accepted
	gossipStreams    map[cluster.PeerID][]*gossipStream
	unidentified     unidentifiedConns
	inboundArrived   clock.ChangeBroadcaster // some peer has dialled a control connection
}

var _ Transport = (*Net)(nil)

type handlerRoute struct {
	lo, hi  wire.Kind
	handler Handler
}

// New returns a Net that is not yet listening.
func New(opts Options) *Net {
	opts = opts.withDefaults()
	n := &Net{
		opts:             opts,
		self:             opts.Identity.ID(),
		clockStart:       time.Now(),
		selfNotices:      make(chan receivedNotice, noticeFrames),
		runStarted:       make(chan struct{}),
		links:            map[cluster.PeerID]*outboundConnPool{},
		conns:            map[*conn]struct{}{},
		inboundConns:     map[cluster.PeerID][]*conn{},
		inboundControls:  map[cluster.PeerID]*conn{},
		newestControlSeq: map[cluster.PeerID]uint64{},
		gossipStreams:    map[cluster.PeerID][]*gossipStream{},
	}
	n.serverConfig = n.serverTLS()
	return n
}

// ID returns the id of this peer.
func (n *Net) ID() cluster.PeerID { return n.self }

// Serve passes messages of kinds lo..hi to h. It panics on a programming error, such as overlapping kinds.
func (n *Net) Serve(lo, hi wire.Kind, h Handler) {
	for _, r := range n.routes {
		if lo <= r.hi && r.lo <= hi {
			panic("peer: kinds are served twice")
		}
	}
	if lo < wire.KindJoin {
		panic("peer: the link's own kinds")
	}
	n.routes = append(n.routes, handlerRoute{lo, hi, h})
}

// HandleInline makes the goroutine that reads notices of kinds lo..hi also handle them. Their handlers must take only
// microseconds, because the connection is not read meanwhile. Call it before Run.
func (n *Net) HandleInline(lo, hi wire.Kind) {
	n.inlineRoutes = append(n.inlineRoutes, handlerRoute{lo: lo, hi: hi})
}

func (n *Net) isInline(k wire.Kind) bool {
	return slices.ContainsFunc(n.inlineRoutes, func(r handlerRoute) bool { return r.lo <= k && k <= r.hi })
}

// OnJoin passes the connections of peers that want to become members to f, which may use them until it returns or ctx
// ends. These callers have shown no certificate. Without f such connections are refused. Call it before Run.
func (n *Net) OnJoin(f func(ctx context.Context, c *tls.Conn)) { n.onJoin = f }

// OnGossip passes the gossip streams that members open to f, which must close them; f may return earlier. Call it
// before Run.
func (n *Net) OnGossip(f func(c net.Conn, from cluster.PeerID)) { n.onGossip = f }

// Listen opens the port. It is optional: Run does the same, but a caller of Listen learns the number of a port 0
// early. It returns Addr.
func (n *Net) Listen(addr string) (string, error) {
	ln, err := n.opts.Network.Listen(addr)
	if err != nil {
		return "", ListenError("--listen", addr, err)
	}
	return n.ListenOn(ln)
}

// ListenOn is Listen with a port that is open already. The Net closes it.
func (n *Net) ListenOn(ln net.Listener) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ln != nil || n.stopped {
		ln.Close()
		return "", fault.New("listen", fault.Exist, "listening already, or stopped")
	}
	n.ln = ln
	return ln.Addr().String(), nil
}

// Addr returns the address on which the Net listens, or "" before Listen.
func (n *Net) Addr() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ln == nil {
		return ""
	}
	return n.ln.Addr().String()
}

// Run serves until ctx ends. An error means that the port could not be opened or was lost.
func (n *Net) Run(ctx context.Context) error {
	if n.Addr() == "" {
		if _, err := n.Listen(n.opts.Listen); err != nil {
			return err
		}
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n.mu.Lock()
	if n.ctx != nil || n.stopped {
		n.mu.Unlock()
		return fault.New("run", fault.Closed, "a Net runs once")
	}
	n.ctx = ctx
	n.runStartedAt = n.clock()
	close(n.runStarted)
	ln := n.ln
	n.mu.Unlock()

	n.spawn(func() { n.watchConns(ctx) })
	n.spawn(func() { n.serveSelf(ctx) })
	stop := context.AfterFunc(ctx, func() { ln.Close() })
	defer stop()
	err := n.acceptLoop(ctx, ln)

	// With ctx cleared, spawn starts no more goroutines, so the Wait below covers all of them.
	n.mu.Lock()
	n.ctx = nil
	n.stopped = true
	n.mu.Unlock()
	cancel()
	ln.Close()
	n.wg.Wait()
	return err
}

// spawn runs f in a goroutine that Run waits for. If Run is not running, it does not run f and returns false.
func (n *Net) spawn(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ctx == nil {
		return false
	}
	n.wg.Go(f)
	return true
}

// runContext returns the context of Run, or an error that says why there is none.
func (n *Net) runContext() (context.Context, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.stopped:
		return nil, fault.New("transport", fault.Closed, "stopped")
	case n.ctx == nil:
		return nil, fault.New("transport", fault.Unreachable, "not running yet")
	}
	return n.ctx, nil
}

func (n *Net) handler(k wire.Kind) Handler {
	for _, r := range n.routes {
		if r.lo <= k && k <= r.hi {
			return r.handler
		}
	}
	return nil
}

// CloseDisallowed closes every connection to a peer that Allowed now denies.
func (n *Net) CloseDisallowed() {
	n.mu.Lock()
	conns := slices.Collect(maps.Keys(n.conns))
	var streams []*gossipStream
	for _, s := range n.gossipStreams {
		streams = append(streams, s...)
	}
	n.mu.Unlock()

	for _, c := range conns {
		if !n.opts.Allowed(c.peer) {
			c.close(fault.New("link", fault.Refused, "%v is no member any more", c.peer.Short()))
		}
	}
	for _, s := range streams {
		if !n.opts.Allowed(s.peer) {
			s.abort()
		}
	}

	n.relays.closeDisallowed(n.opts.Allowed)
	n.counters.forgetDisallowed(n.opts.Allowed)
}

// RTT returns the smoothed round-trip time of the control link to a peer.
func (n *Net) RTT(to cluster.PeerID) time.Duration {
	l := n.findLink(to)
	if l == nil {
		return 0
	}
	return time.Duration(l.rtt.Load())
}

// Distance returns about the shortest recent round trip to a peer, or zero if none was measured. Unlike RTT, it does
// not grow when the machines are only busy.
func (n *Net) Distance(to cluster.PeerID) time.Duration {
	l := n.findLink(to)
	if l == nil {
		return 0
	}
	return time.Duration(l.minRTT.Load())
}

// UnreachedFor returns how long this peer has been listening without a call from any member, or 0 once a member has
// called.
func (n *Net) UnreachedFor() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ctx == nil || len(n.newestControlSeq) > 0 {
		return 0
	}
	return time.Duration(n.clock() - n.runStartedAt)
}

// clock returns the time since New, never 0.
func (n *Net) clock() int64 { return int64(time.Since(n.clockStart)) + 1 }

// addConn registers a running connection. It returns false when the Net is closing.
func (n *Net) addConn(c *conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ctx == nil {
		return false
	}
	n.conns[c] = struct{}{}
	return true
}

func (n *Net) removeConn(c *conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, c)
	if c.outbound {
		return
	}
	rest := slices.DeleteFunc(n.inboundConns[c.peer], func(other *conn) bool { return other == c })
	n.inboundConns[c.peer] = rest
	if len(rest) == 0 {
		delete(n.inboundConns, c.peer)
	}
	if n.inboundControls[c.peer] == c {
		delete(n.inboundControls, c.peer)
	}
}
