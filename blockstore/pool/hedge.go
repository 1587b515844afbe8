package pool

import (
	"math"
	"time"

	"dfs/net/cluster"
)

const (
	rateBytesMin     = 512 << 10              // fewer may come in one burst, and tell nothing about the link
	rateHalfLife     = 10 * time.Second       // half-life of the best rate, because a link may become slower
	fullRateDivisor  = 3                      // the link counts as full at that rate divided by this
	progressBytesMin = 512                    // more than pings and receipts between two checks
	pauseLimit       = 500 * time.Millisecond // on a full link, a connection may pause for this long
	queueLimit       = 32 << 20               // a get is stuck if its peer has sent this many other bytes
)

// peakDownloadRate is the best recent rate at which answers have arrived, from all peers together. Guarded by Pool.mu.
type peakDownloadRate struct {
	rate       float64 // bytes a second
	measuredAt time.Time
}

func (r *peakDownloadRate) best(now time.Time) float64 {
	return r.rate * math.Exp2(-now.Sub(r.measuredAt).Seconds()/rateHalfLife.Seconds())
}

func (r *peakDownloadRate) add(bytes uint64, took time.Duration, now time.Time) {
	if bytes >= rateBytesMin && took > 0 {
		r.rate = max(r.best(now), float64(bytes)/took.Seconds())
		r.measuredAt = now
	}
}

// readStallDetector watches the bytes that arrive while a get waits.
type readStallDetector struct {
	pool                                *Pool
	peer                                cluster.PeerID
	startedAt, lastProgressAt           time.Time
	peerBytesAtStart, totalBytesAtStart uint64 // Options.Fetched when it began
	lastPeerBytes                       uint64 // from the peer, when it last moved
}

func (p *Pool) newStallDetector(peer cluster.PeerID) readStallDetector {
	now := p.opts.Now()
	fromPeer, total := p.opts.Fetched(peer)
	return readStallDetector{p, peer, now, now, fromPeer, total, fromPeer}
}

// isQueued reports whether the get is late only because this peer's own link is full. A second request would then make
// all reads slower.
func (d *readStallDetector) isQueued() bool {
	p := d.pool
	now := d.pool.opts.Now()
	fromPeer, total := p.opts.Fetched(d.peer)
	if fromPeer-d.lastPeerBytes >= progressBytesMin {
		d.lastPeerBytes = fromPeer
		d.lastProgressAt = now
	}

	// The link is not the cause if nothing arrives, if the peer sends only other answers, or if its connection has
	// paused for too long.
	if total-d.totalBytesAtStart < progressBytesMin || fromPeer-d.peerBytesAtStart > queueLimit ||
		now.Sub(d.lastProgressAt) > p.scaleTimeout(pauseLimit, d.peer) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return float64(total-d.totalBytesAtStart)*fullRateDivisor >= p.downloadRate.best(now)*now.Sub(d.startedAt).Seconds()
}
