package pool

import (
	"math"
	"time"

	"dfs/net/cluster"
)

const (
	rateBytesMin    = 512 << 10              // fewer may come in one burst, and tell nothing about the link
	rateHalfLife    = 10 * time.Second       // half-life of the best rate, because a link may become slower
	fullRateDivisor = 3                      // the link counts as full at that rate divided by this
	flowBytes       = 512                    // more than pings and receipts between two checks
	pauseLimit      = 500 * time.Millisecond // on a full link, a connection may pause for this long
	queueLimit      = 32 << 20               // a get is stuck if its peer has sent this many other bytes
)

// inboundRate is the best recent rate at which answers have arrived, from all peers together. Guarded by Pool.mu.
type inboundRate struct {
	rate float64 // bytes a second
	at   time.Time
}

func (i *inboundRate) best(now time.Time) float64 {
	return i.rate * math.Exp2(-now.Sub(i.at).Seconds()/rateHalfLife.Seconds())
}

func (i *inboundRate) add(bytes uint64, took time.Duration, now time.Time) {
	if bytes >= rateBytesMin && took > 0 {
		i.rate = max(i.best(now), float64(bytes)/took.Seconds())
		i.at = now
	}
}

// inflowWatch watches the bytes that arrive while a get waits.
type inflowWatch struct {
	pool                  *Pool
	peer                  cluster.PeerID
	began, movedAt        time.Time
	peerBytes, totalBytes uint64 // Options.Fetched when it began
	seen                  uint64 // from the peer, when it last moved
}

func (p *Pool) watchInflow(peer cluster.PeerID) inflowWatch {
	now := p.opts.Now()
	fromPeer, total := p.opts.Fetched(peer)
	return inflowWatch{p, peer, now, now, fromPeer, total, fromPeer}
}

// isQueued reports whether the get is late only because this peer's own link is full. A second request would then make
// all reads slower.
func (w *inflowWatch) isQueued() bool {
	p := w.pool
	now := w.pool.opts.Now()
	fromPeer, total := p.opts.Fetched(w.peer)
	if fromPeer-w.seen >= flowBytes {
		w.seen = fromPeer
		w.movedAt = now
	}

	// The link is not the cause if nothing arrives, if the peer sends only other answers, or if its connection has
	// paused for too long.
	if total-w.totalBytes < flowBytes || fromPeer-w.peerBytes > queueLimit ||
		now.Sub(w.movedAt) > p.scaleTimeout(pauseLimit, w.peer) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return float64(total-w.totalBytes)*fullRateDivisor >= p.inbound.best(now)*now.Sub(w.began).Seconds()
}
