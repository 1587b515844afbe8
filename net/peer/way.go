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

// Way is how the bytes of a connection reach the other peer. Above the TCP connection there is no difference: the side
// that asks does the client's handshake. So identity, epochs, pings and the order of notices are the same.
type Way uint8

// The ways, best first.
const (
	Direct  Way = iota + 1 // this peer dialled
	Inbound                // the other peer dialled, because this one asked for it: see back.go
	Relayed                // both dialled a third member, which copies the bytes: see relay.go
)

func (w Way) String() string {
	switch w {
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
	backAfter  = 150 * time.Millisecond // ask the other peer to dial
	relayAfter = 400 * time.Millisecond // look for a relay
	relayKnown = 50 * time.Millisecond  // the same, if a relay was the last way
	relayAgain = time.Second            // after a vain search, while a better way is still open
	answerTime = 2 * time.Second        // for the handshake at an address that accepts connections
)

// paths remembers by which way each peer was reached last. Safe for concurrent use.
type paths struct {
	mu   sync.Mutex
	last map[cluster.PeerID]Way
}

func (p *paths) found(to cluster.PeerID, w Way) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil {
		p.last = map[cluster.PeerID]Way{}
	}
	p.last[to] = w
}

// to returns the last way to a peer; 0 if it was never reached.
func (p *paths) to(id cluster.PeerID) Way {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last[id]
}

// line is a connection after the client's handshake.
type line struct {
	tls  *tls.Conn
	wire *watched
	way  Way
	by   cluster.PeerID // the relay
}

// raw returns the TCP connection.
func (l line) raw() net.Conn { return l.wire.Conn }

// opening is one attempt to open a connection to a peer by every way.
type opening struct {
	net    *Net
	to     cluster.PeerID
	best   Way // no better way is tried
	worst  Way // no worse way is tried
	config *tls.Config
	found  chan struct{} // an address of the peer accepts connections
	ended  chan outcome
	trying sync.WaitGroup

	running [Relayed + 1]bool
	errs    [Relayed + 1]error
}

// outcome is the end of one way.
type outcome struct {
	line
	err error
}

// open opens a connection to a peer for one protocol, by the first of the ways from best to worst that leads there.
func (n *Net) open(ctx context.Context, to cluster.PeerID, proto string, best, worst Way) (line, error) {
	o := &opening{net: n, to: to, best: best, worst: worst, found: make(chan struct{}, 1), ended: make(chan outcome)}
	o.config = once(n.clientTLS(inEpoch(proto, n.o.Epoch), to))
	defer o.trying.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l, err := o.run(ctx)
	if err == nil {
		n.paths.found(to, l.way)
	}
	return l, err
}

func (o *opening) run(ctx context.Context) (line, error) {
	last := o.net.paths.to(o.to)
	afar := last > Direct
	ask := backAfter
	search := relayAfter
	if afar {
		ask = 0
	}
	if last == Relayed {
		search = relayKnown
	}

	back := time.NewTimer(ask)
	relay := time.NewTimer(search)
	defer back.Stop()
	defer relay.Stop()

	called := o.net.calls()
	o.begin(ctx, o.best)
	for {
		select {
		case <-ctx.Done():
			if o.errs[Direct] == nil {
				o.errs[Direct] = fault.Because("no answer", fault.Timeout, ctx.Err())
			}
			return line{}, o.failure()
		case <-o.found:
			if !afar { // one of the two machines is busy: the other ways would not be faster
				back.Reset(answerTime)
				relay.Reset(answerTime)
			}
		case <-called:
			called = o.net.calls()
			if o.net.caller(o.to) != nil {
				o.begin(ctx, Inbound)
			}
		case <-back.C:
			o.begin(ctx, Inbound)
		case <-relay.C:
			o.begin(ctx, Relayed)
		case e := <-o.ended:
			if e.err == nil {
				return e.line, nil
			}
			o.running[e.way] = false
			o.errs[e.way] = e.err
			if !o.next(ctx) && o.best != Relayed { // with only this way, a relay is known to exist: search again
				return line{}, o.failure()
			}
			if e.way == Relayed {
				relay.Reset(relayAgain)
			}
		}
	}
}

// next begins the next way if every better one has failed. It returns false when all have failed.
func (o *opening) next(ctx context.Context) bool {
	for w := o.best; w <= o.worst; w++ {
		if o.running[w] {
			return true
		}
		if o.errs[w] == nil {
			o.begin(ctx, w)
			return true
		}
	}
	return false
}

// begin tries one way, unless it is being tried or not allowed.
func (o *opening) begin(ctx context.Context, w Way) {
	if o.running[w] || w < o.best || w > o.worst {
		return
	}
	o.running[w] = true
	o.trying.Go(func() {
		l, err := o.try(ctx, w)
		l.way = w
		select {
		case o.ended <- outcome{l, err}:
		case <-ctx.Done():
			if err == nil {
				l.raw().Close()
			}
		}
	})
}

func (o *opening) try(ctx context.Context, w Way) (l line, err error) {
	var raw net.Conn
	switch w {
	case Direct:
		l.tls, l.wire, err = o.net.dial(ctx, o.net.addrs(o.to), o.config, o.to, o.found)
		return l, err
	case Inbound:
		raw, err = o.net.askBack(ctx, o.to)
	case Relayed:
		raw, l.by, err = o.net.through(ctx, o.to)
	}
	if err != nil {
		return l, err
	}
	l.tls, l.wire, err = o.net.secure(ctx, raw, o.config)
	return l, err
}

// failure returns the error that explains most.
func (o *opening) failure() error {
	return mostInformative(slices.DeleteFunc(slices.Clone(o.errs[:]), func(err error) bool { return err == nil }))
}

// once returns a configuration with which only one handshake succeeds. The other side takes the newest control
// connection for the link, so of several handshakes with one peer all but the first must fail.
func once(c *tls.Config) *tls.Config {
	verify := c.VerifyConnection
	var proved atomic.Bool
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := verify(s); err != nil {
			return err
		}
		if !proved.CompareAndSwap(false, true) {
			return errLost
		}
		return nil
	}
	return c
}

// secure does the client's handshake. It closes raw after an error.
func (n *Net) secure(ctx context.Context, raw net.Conn, config *tls.Config) (*tls.Conn, *watched, error) {
	w := n.watched(raw)
	secure := tls.Client(w, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, nil, err
	}
	return secure, w, nil
}
