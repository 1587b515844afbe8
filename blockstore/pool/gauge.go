package pool

import (
	"maps"
	"math"
	"slices"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	ewmaWeight      = 0.2              // weight of the latest measurement
	doubleTimeBytes = 256 << 10        // a transfer of this size is expected to take twice as long as an empty one
	errorHalfLife   = 10 * time.Second // half-life of the error rate, so that a peer that was avoided is tried again
	meanHalfLife    = 30 * time.Second // half-life of measured slowness, for the same reason
	reportTimeout   = 5 * time.Second  // after this time without a report, a new report is assumed
)

// PeerStats holds this peer's measurements of another peer's store.
type PeerStats struct {
	Put      time.Duration // moving average of an acknowledged put of few bytes, disk included; 0: not measured
	Get      time.Duration // moving average of a get of few bytes; 0: not measured
	Errors   float64       // moving average of the share of failed requests, 0 to 1; fades with time
	InFlight int64         // bytes sent that the peer's last report does not include yet
}

// peerLatencyTracker measures one peer. Invariants: sendingBytes, activeGets >= 0.
type peerLatencyTracker struct {
	putLatency, getLatency movingAverage
	errorAverage           float64
	errorsAt               time.Time
	sendingBytes           int64            // bytes of puts in progress
	recentPut              putLatencySample // a recent put, a large one if possible
	bypassedAt             time.Time        // when a put was last given up for another peer
	probedAt               time.Time        // when its link was last compared with others
	slowLink               bool             // the result
	unreportedBytes        [2]int64         // bytes of finished puts: since the last report, and between the two before
	reportedBytes          int64            // stored bytes in the peer's last report
	reportedAt             time.Time
	activeGets             int // gets in progress
}

// movingAverage is a moving average of durations, and the time of its last change.
type movingAverage struct {
	value     time.Duration // 0: not measured
	updatedAt time.Time
}

func (m *movingAverage) add(d time.Duration, now time.Time) {
	if m.value == 0 {
		m.value = d
	} else {
		m.value += time.Duration(ewmaWeight * float64(d-m.value))
	}
	m.value = max(1, m.value)
	m.updatedAt = now
}

// decayed returns the mean for choosing a peer. It shrinks with time, so that a peer that was slow and then avoided is
// tried again.
func (m *movingAverage) decayed(now time.Time) time.Duration {
	return time.Duration(float64(m.value) * math.Exp2(-now.Sub(m.updatedAt).Seconds()/meanHalfLife.Seconds()))
}

// Stats returns the measurements of peer.
func (p *Pool) Stats(peer cluster.PeerID) PeerStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.trackerLocked(peer).stats(p.opts.Now())
}

// RecordReport records how many stored bytes peer reports. The bytes of a finished write count as in flight until the
// reported number has changed twice, because the first new report may be older than the write. Repeated calls with the
// same number do no harm.
func (p *Pool) RecordReport(peer cluster.PeerID, stored int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if g := p.trackerLocked(peer); g.reportedBytes != stored {
		g.reportedBytes = stored
		g.rotateReport(p.opts.Now())
	}
}

// View returns the latest view, completed with this peer's own measurements. The caller owns its Peers.
func (p *Pool) View() cluster.View {
	v := p.opts.View()
	v.Peers = slices.Clone(v.Peers)
	for i := range v.Peers {
		peer := &v.Peers[i]

		// Gossip lags behind. Where this peer's own link disagrees with it, the peer counts as suspect.
		if (peer.Seen == cluster.Alive && p.opts.Silent(peer.ID)) ||
			(peer.Seen == cluster.Dead && (p.opts.Answers(peer.ID) || p.opts.Loaded(peer.ID))) {
			peer.Seen = cluster.Suspect
		}
		peer.Relayed = p.opts.Relayed(peer.ID)
	}

	now := p.opts.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range v.Peers {
		peer := &v.Peers[i]
		g := p.trackerLocked(peer.ID)
		s := g.stats(now)
		peer.InFlight = s.InFlight
		peer.Errors = max(peer.Errors, s.Errors)
		if s.Put > 0 {
			peer.Latency = max(1, g.putLatency.decayed(now))
		}
	}
	return v
}

// pruneTrackers removes the trackers of former members.
func (p *Pool) pruneTrackers() {
	v := p.opts.View()
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.routeBackoffs, func(r forwardingPeerPair, _ routeBackoff) bool {
		return v.Find(r.from) == nil || v.Find(r.to) == nil
	})
	for id, g := range p.trackers {
		// A request in progress still updates its tracker when it ends.
		if v.Find(id) == nil && g.sendingBytes == 0 && g.activeGets == 0 {
			delete(p.trackers, id)
			delete(p.syncCoalescers, id)
		}
	}
}

func (p *Pool) trackerLocked(peer cluster.PeerID) *peerLatencyTracker {
	g := p.trackers[peer]
	if g == nil {
		g = &peerLatencyTracker{}
		p.trackers[peer] = g
	}
	return g
}

func (t *peerLatencyTracker) stats(now time.Time) PeerStats {
	if now.Sub(t.reportedAt) > reportTimeout {
		t.rotateReport(now)
	}
	return PeerStats{
		Put:      t.putLatency.value,
		Get:      t.getLatency.value,
		Errors:   t.errorRate(now),
		InFlight: t.sendingBytes + t.unreportedBytes[0] + t.unreportedBytes[1],
	}
}

func (t *peerLatencyTracker) rotateReport(now time.Time) {
	t.unreportedBytes = [2]int64{0, t.unreportedBytes[0]}
	t.reportedAt = now
}

// errorRate returns the current error rate.
func (t *peerLatencyTracker) errorRate(now time.Time) float64 {
	return t.errorAverage * math.Exp2(-now.Sub(t.errorsAt).Seconds()/errorHalfLife.Seconds())
}

// recordOutcome records the outcome of a request that moved the given bytes in the time took, and adds it to average.
func (t *peerLatencyTracker) recordOutcome(
	average *movingAverage, took time.Duration, bytes int64, err error, now time.Time,
) {
	// The averages are for transfers of few bytes, so the share of the size is taken out.
	took = max(1, time.Duration(float64(took)/sizeFactor(bytes)))
	bad := 0.0
	switch {
	case err == nil:
		average.add(took, now)
	case isPeerFailure(err):
		bad = 1
	case fault.KindOf(err) == fault.Canceled:
		if took > average.value {
			// Another replica has answered first. Record the time so far, so that a peer that always loses counts as
			// slow.
			average.add(took, now)
		}
		return
	default:
		return // the peer has answered, though with an error
	}
	t.errorAverage = (1-ewmaWeight)*t.errorRate(now) + ewmaWeight*bad
	t.errorsAt = now
}

// sizeFactor returns how many times longer a transfer of the given size takes than an empty one.
func sizeFactor(bytes int64) float64 { return 1 + float64(bytes)/doubleTimeBytes }

// isPeerFailure reports whether err indicates a problem of the peer. A full disk or a missing extent does not.
func isPeerFailure(err error) bool {
	switch fault.KindOf(err) {
	case fault.NotExist, fault.Corrupt, fault.NoSpace, fault.Exist, fault.Canceled:
		return false
	}
	return true
}

// startPut counts bytes as in flight to peer. It returns a function to call with the outcome.
func (p *Pool) startPut(peer cluster.PeerID, bytes int64) (done func(error)) {
	start := p.opts.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.trackerLocked(peer)
	g.sendingBytes += bytes
	return func(err error) {
		now := p.opts.Now()
		p.mu.Lock()
		defer p.mu.Unlock()
		g.sendingBytes -= bytes
		if err == nil {
			g.unreportedBytes[0] += bytes
			g.recentPut.update(putLatencySample{bytes, now.Sub(start), now})
		}
		g.recordOutcome(&g.putLatency, now.Sub(start), bytes, err, now)
	}
}

// startGet counts a get from peer and returns a function to call with the outcome.
func (p *Pool) startGet(peer cluster.PeerID, bytes int64) (done func(error)) {
	_, before := p.opts.Fetched(peer)
	start := p.opts.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.trackerLocked(peer)
	g.activeGets++
	return func(err error) {
		_, after := p.opts.Fetched(peer)
		now := p.opts.Now()
		p.mu.Lock()
		defer p.mu.Unlock()
		g.activeGets--
		p.downloadRate.add(after-before, now.Sub(start), now)
		g.recordOutcome(&g.getLatency, now.Sub(start), bytes, err, now)
	}
}
