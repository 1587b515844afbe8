package peer

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// ConnKind is how the bytes of a connection reach the other peer. Above the TCP connection there is no difference: the
// side that asks does the client's handshake. So identity, epochs, pings and the order of notices are the same.
type ConnKind uint8

// The ways, best first.
const (
	Direct  ConnKind = iota + 1 // this peer dialled
	Inbound                     // the other peer dialled, because this one asked for it: see back.go
	Relayed                     // both dialled a third member, which copies the bytes: see relay.go
)

func (k ConnKind) String() string {
	switch k {
	case Direct:
		return "direct"
	case Inbound:
		return "inbound"
	case Relayed:
		return "relayed"
	}
	return ""
}

// Head starts of the better ways. A way that has failed no longer holds up the next one.
const (
	dialBackDelay   = 150 * time.Millisecond // ask the other peer to dial
	relayDelay      = 400 * time.Millisecond // look for a relay
	knownRelayDelay = 50 * time.Millisecond  // the same, if a relay was the last way
	relayRetryDelay = time.Second            // after a vain search, while a better way is still open
	answerTimeout   = 2 * time.Second        // for the handshake at an address that accepts connections
)

// connKindCache remembers by which way each peer was reached last. Safe for concurrent use.
type connKindCache struct {
	mu     sync.Mutex
	byPeer map[cluster.PeerID]ConnKind
}

func (c *connKindCache) record(to cluster.PeerID, kind ConnKind) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byPeer == nil {
		c.byPeer = map[cluster.PeerID]ConnKind{}
	}
	c.byPeer[to] = kind
}

// lastKind returns the last way to a peer; 0 if it was never reached.
func (c *connKindCache) lastKind(id cluster.PeerID) ConnKind {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byPeer[id]
}

// establishedClientConn is a connection after the client's handshake.
type establishedClientConn struct {
	tls     *tls.Conn
	rawConn *activityTrackingConn
	kind    ConnKind
	relay   cluster.PeerID // the relay
}

// raw returns the TCP connection.
func (c establishedClientConn) raw() net.Conn { return c.rawConn.Conn }

// dialAttempt is one attempt to open a connection to a peer by every way.
type dialAttempt struct {
	net         *Net
	to          cluster.PeerID
	bestKind    ConnKind // no better way is tried
	worstKind   ConnKind // no worse way is tried
	config      *tls.Config
	tcpAccepted chan struct{} // an address of the peer accepts connections
	results     chan dialResult
	wg          sync.WaitGroup

	kindRunning [Relayed + 1]bool
	errs        [Relayed + 1]error
}

// dialResult is the end of one way.
type dialResult struct {
	establishedClientConn
	err error
}

// openConn opens a connection to a peer for one protocol, by the first of the ways from bestKind to worstKind that
// leads there.
func (n *Net) openConn(
	ctx context.Context, to cluster.PeerID, proto string, bestKind, worstKind ConnKind,
) (establishedClientConn, error) {
	attempt := &dialAttempt{
		net:         n,
		to:          to,
		bestKind:    bestKind,
		worstKind:   worstKind,
		tcpAccepted: make(chan struct{}, 1),
		results:     make(chan dialResult),
	}
	attempt.config = firstHandshakeOnly(n.clientTLS(protoForEpoch(proto, n.opts.Epoch), to))
	defer attempt.wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	opened, err := attempt.run(ctx)
	if err == nil {
		n.lastKinds.record(to, opened.kind)
	}
	return opened, err
}

func (a *dialAttempt) run(ctx context.Context) (establishedClientConn, error) {
	lastKind := a.net.lastKinds.lastKind(a.to)
	wasIndirect := lastKind > Direct
	dialBackWait := dialBackDelay
	relayWait := relayDelay

	// A direct dial did not win last time, so it gets no head start.
	if wasIndirect {
		dialBackWait = 0
	}
	if lastKind == Relayed {
		relayWait = knownRelayDelay
	}

	dialBackTimer := time.NewTimer(dialBackWait)
	relayTimer := time.NewTimer(relayWait)
	defer dialBackTimer.Stop()
	defer relayTimer.Stop()

	inboundArrived := a.net.inboundSignal()
	a.start(ctx, a.bestKind)
	for {
		select {
		case <-ctx.Done():
			if a.errs[Direct] == nil {
				a.errs[Direct] = fault.WrapKind("no answer", fault.Timeout, ctx.Err())
			}
			return establishedClientConn{}, a.bestError()
		case <-a.tcpAccepted:
			if !wasIndirect { // one of the two machines is busy: the other ways would not be faster
				dialBackTimer.Reset(answerTimeout)
				relayTimer.Reset(answerTimeout)
			}
		case <-inboundArrived:
			inboundArrived = a.net.inboundSignal()
			if a.net.inboundControl(a.to) != nil {
				a.start(ctx, Inbound)
			}
		case <-dialBackTimer.C:
			a.start(ctx, Inbound)
		case <-relayTimer.C:
			a.start(ctx, Relayed)
		case result := <-a.results:
			if result.err == nil {
				return result.establishedClientConn, nil
			}
			a.kindRunning[result.kind] = false
			a.errs[result.kind] = result.err
			// With only this way, a relay is known to exist: search again.
			if !a.startNext(ctx) && a.bestKind != Relayed {
				return establishedClientConn{}, a.bestError()
			}
			if result.kind == Relayed {
				relayTimer.Reset(relayRetryDelay)
			}
		}
	}
}

// startNext begins the next way if every better one has failed. It returns false when all have failed.
func (a *dialAttempt) startNext(ctx context.Context) bool {
	for kind := a.bestKind; kind <= a.worstKind; kind++ {
		if a.kindRunning[kind] {
			return true
		}
		if a.errs[kind] == nil {
			a.start(ctx, kind)
			return true
		}
	}
	return false
}

// start tries one way, unless it is being tried or not allowed.
func (a *dialAttempt) start(ctx context.Context, kind ConnKind) {
	if a.kindRunning[kind] || kind < a.bestKind || kind > a.worstKind {
		return
	}
	a.kindRunning[kind] = true
	a.wg.Go(func() {
		opened, err := a.dialBy(ctx, kind)
		opened.kind = kind
		select {
		case a.results <- dialResult{opened, err}:
		case <-ctx.Done():
			// Another way has won, or the attempt was given up.
			if err == nil {
				opened.raw().Close()
			}
		}
	})
}

func (a *dialAttempt) dialBy(ctx context.Context, kind ConnKind) (opened establishedClientConn, err error) {
	var raw net.Conn
	switch kind {
	case Direct:
		opened.tls, opened.rawConn, err = a.net.dial(ctx, a.net.addrs(a.to), a.config, a.to, a.tcpAccepted)
		return opened, err
	case Inbound:
		raw, err = a.net.requestDialBack(ctx, a.to)
	case Relayed:
		raw, opened.relay, err = a.net.dialViaRelay(ctx, a.to)
	}
	if err != nil {
		return opened, err
	}
	opened.tls, opened.rawConn, err = a.net.clientHandshake(ctx, raw, a.config)
	return opened, err
}

// bestError returns the error that explains most.
func (a *dialAttempt) bestError() error {
	return mostInformative(slices.DeleteFunc(slices.Clone(a.errs[:]), func(err error) bool { return err == nil }))
}

// firstHandshakeOnly returns a configuration with which only one handshake succeeds. The other side takes the newest
// control connection for the link, so of several handshakes with one peer all but the first must fail.
func firstHandshakeOnly(c *tls.Config) *tls.Config {
	verify := c.VerifyConnection
	var verified atomic.Bool
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := verify(s); err != nil {
			return err
		}
		if !verified.CompareAndSwap(false, true) {
			return errLostRace
		}
		return nil
	}
	return c
}

// clientHandshake does the client's handshake. It closes raw after an error.
func (n *Net) clientHandshake(
	ctx context.Context, raw net.Conn, config *tls.Config,
) (*tls.Conn, *activityTrackingConn, error) {
	trackedConn := n.newTrackingConn(raw)
	tlsConn := tls.Client(trackedConn, config)
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, nil, err
	}
	return tlsConn, trackedConn, nil
}
