package pool

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/progress"
)

const (
	slowerFactor       = 8                // a put counts as slow if it takes this many times longer than expected
	similarSizeFactor  = 4                // a put tells the time of puts that are up to this many times larger
	sampleTTL          = 30 * time.Second // and for this long
	bypassPenalty      = 30 * time.Second // a bypassed peer is the last choice for this long
	bypassPollInterval = 250 * time.Millisecond
	examinedMax        = 32 // choices of peers that findSpares remembers
)

var errBypassed = fault.New("pool put", fault.Timeout, "given up for a faster peer")

// putLatencySample is an acknowledged put.
type putLatencySample struct {
	bytes      int64
	duration   time.Duration
	measuredAt time.Time
}

func (s *putLatencySample) update(next putLatencySample) {
	if next.bytes*similarSizeFactor >= s.bytes || next.measuredAt.Sub(s.measuredAt) > sampleTTL {
		*s = next
	}
}

// expectedTime returns the longest time that the sample suggests for a put of the given size, if it suggests any.
func (s putLatencySample) expectedTime(bytes int64, now time.Time) (time.Duration, bool) {
	if s.bytes*similarSizeFactor < bytes || now.Sub(s.measuredAt) > sampleTTL {
		return 0, false
	}
	return time.Duration(float64(s.duration) * max(1, float64(bytes)/float64(s.bytes))), true
}

// putUnlessSlow is putBatch for extents that can do without the peer. It gives up if the peer is gone. It returns
// errBypassed if there are spares, and the put stands still or is much slower than a put to them would be.
func (p *Pool) putUnlessSlow(
	ctx context.Context, peer cluster.PeerID, store blockstore.Store, batch []*extentWriteProgress, withSync bool,
	spares func() []cluster.PeerID,
) error {
	began := time.Now()
	timeout := p.opts.PutTimeout
	if withSync {
		timeout += p.opts.SyncTimeout
	}

	bytes := bytesOf(batch)
	var lastProgress atomic.Int64 // since began
	ctx, cancel := context.WithCancelCause(progress.Observe(ctx, func() {
		lastProgress.Store(int64(time.Since(began)))
	}))
	defer cancel(nil)

	defer progress.Repeat(silentFirstCheck, func() time.Duration {
		took := time.Since(began)
		silent := p.opts.Silent(peer) && p.opts.Loaded(peer)

		// Most puts end within PutTimeout, so spares are sought earlier only for a silent peer.
		if took < p.opts.PutTimeout && !silent {
			return silentPollInterval
		}
		stalled := silent || took-time.Duration(lastProgress.Load()) >= p.scaleTimeout(timeout, peer)
		if p.decideBypass(peer, spares(), bytes, took, stalled) {
			cancel(errBypassed)
			return 0
		}
		return bypassPollInterval
	})()

	ctx, release := p.cancelWhenGone(ctx, peer)
	defer release()
	err := p.putBatch(ctx, peer, store, batch, withSync, copyIdleTimeout)
	if fault.KindOf(err) == fault.Canceled && context.Cause(ctx) == errBypassed {
		return errBypassed
	}
	return explainSilence(ctx, err)
}

// decideBypass decides whether a put is given up for one of the spares, and records that. A spare without a sample
// counts as fast if any other peer is, because that shows that this peer's own link is not the cause.
func (p *Pool) decideBypass(
	peer cluster.PeerID, spares []cluster.PeerID, bytes int64, took time.Duration, stalled bool,
) bool {
	now := p.opts.Now()
	answers := func(id cluster.PeerID) bool { return !p.opts.Silent(id) }
	// Then even a slow spare is better.
	spareAnswersInstead := stalled && !answers(peer) && slices.ContainsFunc(spares, answers)

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isSlowLinkLocked(peer, now) && !stalled {
		return false // it was chosen although it is slow, because the drive needs its room
	}

	anyFast := false
	for id, g := range p.trackers {
		expected, known := g.recentPut.expectedTime(bytes, now)
		anyFast = anyFast || (id != peer && id != p.opts.Self && known && took > slowerFactor*expected)
	}

	for _, id := range spares {
		g := p.trackerLocked(id)
		expected, known := g.recentPut.expectedTime(bytes, now)
		faster := stalled || (known && took > slowerFactor*expected) || (!known && anyFast)

		// A spare that was lately bypassed itself is no gain, unless the peer does not answer at all.
		if spareAnswersInstead || (faster && now.Sub(g.bypassedAt) >= bypassPenalty) {
			p.trackerLocked(peer).bypassedAt = now
			return true
		}
	}
	return false
}

// findSpares returns peers that could take over from peer without making an extent less safe, or nil unless each extent
// has one. A peer is bypassed only once for an extent.
func (p *Pool) findSpares(
	v cluster.View, layout *placement.Layout, peer cluster.PeerID, batch []*extentWriteProgress,
) (spares []cluster.PeerID) {
	if layout == nil || len(v.Peers) == 0 {
		return nil
	}

	checker := placement.RedundancyCheckerFor(v)
	var examined []*extentWriteProgress
	for _, d := range batch {
		// Thousands of small extents have only a few choices of peers, and a slow put asks again and again.
		if slices.ContainsFunc(examined, d.isPlacedLike) {
			continue
		}
		if len(examined) < examinedMax {
			examined = append(examined, d)
		}

		others := slices.DeleteFunc(slices.Concat(d.ackedPeers, d.chosenPeers), func(id cluster.PeerID) bool {
			return id == peer
		})
		slices.SortFunc(others, cluster.PeerID.Compare)
		others = slices.Compact(others)

		avoid := slices.Concat(d.ackedPeers, d.chosenPeers, d.failedPeers, d.bypassedPeers)
		picked, _, err := p.Policy(*layout, others).Pick(v, 1, spanOf(d).Count, avoid)
		if err != nil || slices.Contains(d.bypassedPeers, peer) || !v.Find(picked[0]).Available() {
			return nil
		}
		// A spare may be unsafe only if the slow peer would be unsafe too.
		safeWith := func(id cluster.PeerID) bool { return checker.Verdict(layout.Goal(), append(others, id)).Safe() }
		if !safeWith(picked[0]) && safeWith(peer) {
			return nil
		}

		if !slices.Contains(spares, picked[0]) {
			spares = append(spares, picked[0])
		}
	}
	return spares
}

// isPlacedLike reports whether two extents have the same size, and the same history with all peers.
func (d *extentWriteProgress) isPlacedLike(other *extentWriteProgress) bool {
	return slices.Equal(d.chosenPeers, other.chosenPeers) && slices.Equal(d.ackedPeers, other.ackedPeers) &&
		slices.Equal(d.failedPeers, other.failedPeers) && slices.Equal(d.bypassedPeers, other.bypassedPeers) &&
		len(d.extent.Sums) == len(other.extent.Sums)
}

// demoteBypassed gives the peers that were lately bypassed the rank of relayed ones: policies choose them only if no
// other peer keeps the replicas as far apart. They keep their rank if they are the only way to the relayed ones.
func (p *Pool) demoteBypassed(v cluster.View) {
	now := p.opts.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	bypassed := func(id cluster.PeerID) bool { return now.Sub(p.trackerLocked(id).bypassedAt) < bypassPenalty }
	relayed := func(peer cluster.Peer) bool { return peer.Relayed }
	isDirectAlternative := func(peer cluster.Peer) bool {
		return peer.ID != v.Self && peer.Available() && !peer.Relayed && !bypassed(peer.ID)
	}
	if slices.ContainsFunc(v.Peers, relayed) && !slices.ContainsFunc(v.Peers, isDirectAlternative) {
		return
	}
	for i := range v.Peers {
		if peer := &v.Peers[i]; bypassed(peer.ID) {
			peer.Relayed = true
		}
	}
}
