package peer

import (
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/cluster"
)

// Limits of a relay. A pair needs up to four connections each way, and some gossip streams.
const (
	relayPerPairMax  = 16              // connections between two peers; more close the oldest one
	relayConnsMax    = 256             // connections in all; more close the oldest one
	relayRate        = 16 << 20        // bytes a second, each way, on one connection
	relayBurst       = 1 << 20         // bytes that may pass at once after a pause
	relayIdleTimeout = time.Minute     // a connection without bytes for this time is closed
	relayLinger      = 5 * time.Second // for the rest of the answer after one side has ended
)

// RelayStats counts the traffic that this peer has relayed between two others.
type RelayStats struct {
	A, B  cluster.PeerID // A is the lower id
	Conns int            // now
	Bytes uint64         // both ways, since the start of this process
}

// relayTrafficTracker counts and limits relayed traffic. Safe for concurrent use.
type relayTrafficTracker struct {
	mu          sync.Mutex
	conns       []*relayedConn // oldest first
	bytesByPair map[[2]cluster.PeerID]*atomic.Uint64
}

// relayedConn is one relayed connection.
type relayedConn struct {
	tracker   *relayTrafficTracker
	pair      [2]cluster.PeerID
	pairBytes *atomic.Uint64 // of the pair

	mu     sync.Mutex
	ends   []net.Conn
	closed bool
}

func pairOf(a, b cluster.PeerID) [2]cluster.PeerID {
	if a.Compare(b) > 0 {
		a, b = b, a
	}
	return [2]cluster.PeerID{a, b}
}

// register registers a connection between two peers, and closes an older one if there are too many.
func (t *relayTrafficTracker) register(a, b cluster.PeerID, end net.Conn) *relayedConn {
	conn := &relayedConn{tracker: t, pair: pairOf(a, b), ends: []net.Conn{end}}
	t.mu.Lock()
	if t.bytesByPair == nil {
		t.bytesByPair = map[[2]cluster.PeerID]*atomic.Uint64{}
	}
	if t.bytesByPair[conn.pair] == nil {
		t.bytesByPair[conn.pair] = new(atomic.Uint64)
	}
	conn.pairBytes = t.bytesByPair[conn.pair]
	t.conns = append(t.conns, conn)

	var evicted *relayedConn
	if t.count(conn.pair) > relayPerPairMax {
		evicted = t.conns[slices.IndexFunc(t.conns, func(o *relayedConn) bool { return o.pair == conn.pair })]
	} else if len(t.conns) > relayConnsMax {
		evicted = t.conns[0]
	}
	t.mu.Unlock()

	if evicted != nil {
		evicted.closeEnds()
	}
	return conn
}

func (t *relayTrafficTracker) count(pair [2]cluster.PeerID) (n int) { // with mu held
	for _, p := range t.conns {
		if p.pair == pair {
			n++
		}
	}
	return n
}

// closeDisallowed closes the connections of peers that allowed denies.
func (t *relayTrafficTracker) closeDisallowed(allowed func(cluster.PeerID) bool) {
	t.mu.Lock()
	conns := slices.Clone(t.conns)
	t.mu.Unlock()
	for _, p := range conns {
		if !allowed(p.pair[0]) || !allowed(p.pair[1]) {
			p.closeEnds()
		}
	}
}

// Relays returns the relayed traffic for each pair of peers. It leaves out pairs that it has never connected.
func (n *Net) Relays() []RelayStats {
	t := &n.relays
	t.mu.Lock()
	defer t.mu.Unlock()
	stats := make([]RelayStats, 0, len(t.bytesByPair))
	for pair, bytes := range t.bytesByPair {
		if sum := bytes.Load(); sum > 0 {
			stats = append(stats, RelayStats{A: pair[0], B: pair[1], Conns: t.count(pair), Bytes: sum})
		}
	}
	slices.SortFunc(stats, func(x, y RelayStats) int {
		if c := x.A.Compare(y.A); c != 0 {
			return c
		}
		return x.B.Compare(y.B)
	})
	return stats
}

// addEnd adds the second end. It returns false if the connection was closed meanwhile.
func (p *relayedConn) addEnd(end net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ends = append(p.ends, end)
	return !p.closed
}

// closeEnds closes both ends.
func (p *relayedConn) closeEnds() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, c := range p.ends {
		c.Close()
	}
}

func (p *relayedConn) unregister() {
	p.tracker.mu.Lock()
	defer p.tracker.mu.Unlock()
	p.tracker.conns = slices.DeleteFunc(p.tracker.conns, func(o *relayedConn) bool { return o == p })
}

// copy copies bytes until from ends. Then to has a moment for the rest of its answer.
func (p *relayedConn) copy(to, from net.Conn) {
	b := make([]byte, 32<<10)
	var pacer ratePacer
	for {
		from.SetDeadline(time.Now().Add(relayIdleTimeout)) // bytes in one direction keep the other one open
		n, err := from.Read(b)
		if n > 0 {
			p.pairBytes.Add(uint64(n))
			time.Sleep(pacer.delayFor(int64(n), time.Now()))
			to.SetDeadline(time.Now().Add(relayIdleTimeout))
			if _, werr := to.Write(b[:n]); werr != nil {
				p.closeEnds()
				return
			}
		}

		if err == nil {
			continue
		}

		// After a clean end of one direction, the other may still carry an answer.
		if c, ok := to.(*net.TCPConn); err == io.EOF && ok && c.CloseWrite() == nil {
			time.AfterFunc(relayLinger, p.closeEnds)
		} else {
			p.closeEnds()
		}
		return
	}
}

// ratePacer keeps one direction of a connection below relayRate.
type ratePacer struct{ busyUntil time.Time } // when the bytes so far would have passed at that rate

// delayFor returns how long to wait with the next n bytes.
func (p *ratePacer) delayFor(n int64, now time.Time) time.Duration {
	const burst = time.Second * relayBurst / relayRate
	if early := now.Add(-burst); p.busyUntil.Before(early) {
		p.busyUntil = early
	}
	p.busyUntil = p.busyUntil.Add(time.Second * time.Duration(n) / relayRate)
	return max(0, p.busyUntil.Sub(now))
}
