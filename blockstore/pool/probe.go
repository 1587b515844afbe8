package pool

import (
	"context"
	"maps"
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/blockstore/remote"
	"dfs/net/clock"
	"dfs/net/cluster"
)

const (
	probeBytesMin = 1 << 20  // bytes of a large write; only such a write waits for probes
	reprobeBytes  = 64 << 20 // bytes of large writes before a peer is probed again
	probeInterval = time.Minute
	probePeers    = 4         // at once, or one more than a write needs
	probeTTL      = time.Hour // results are forgotten after this time without a large write

	probeTimeout  = time.Second           // of one round
	probeRoundMin = 25 * time.Millisecond // a shorter round without a loser is repeated with more bytes
	probeSlack    = 20 * time.Millisecond // a busy processor may delay an answer by this time
)

// bandwidthProbeSchedule says when links are compared. Guarded by Pool.mu.
type bandwidthProbeSchedule struct {
	roundDone    chan struct{} // closed at the end of the comparison; nil if there is none
	lastRoundAt  time.Time     // of the last comparison
	writtenBytes int64         // bytes of large writes since then
	lastWrite    time.Time     // the last of them
}

// compareLinks finds the peers with slow links before a write of the given size, if that is due.
func (p *Pool) compareLinks(ctx context.Context, layout placement.Layout, bytes int) {
	if bytes < probeBytesMin || layout.Policy == placement.LeastStored {
		return
	}

	v := p.View()
	neededPeers := targetCopies(layout, &v)
	var stores []*remote.Store
	for i := range v.Peers {
		peer := &v.Peers[i]
		if !peer.Counts() || v.Far(peer.ID) || peer.Relayed || placement.Room(peer) < int64(bytes) {
			continue
		}
		if peer.ID == p.opts.Self {
			neededPeers = max(1, neededPeers-1)
		} else if store := p.remoteStoreOf(peer); store != nil {
			stores = append(stores, store)
		}
	}

	// Every peer is needed anyway, so a comparison would change nothing.
	if len(stores) <= neededPeers {
		return
	}

	stores, roundDone := p.beginProbes(stores, max(probePeers, neededPeers+1), bytes)
	if stores == nil {
		// Another write is comparing the links, and its result serves this one too.
		if roundDone != nil {
			clock.Await(ctx, roundDone)
		}
		return
	}

	raceProbes(ctx, stores, neededPeers, 32<<10) // opens the connections
	slow, took := raceProbes(ctx, stores, neededPeers, 256<<10)
	if slow != nil && took < probeRoundMin && !slices.Contains(slices.Collect(maps.Values(slow)), true) {
		slow, _ = raceProbes(ctx, stores, neededPeers, 2<<20)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	for id, isSlow := range slow {
		p.trackerLocked(id).slowLink = isSlow
	}
	p.probeSchedule.roundDone = nil
	close(roundDone)
}

// beginProbes counts a large write. It returns those of the stores that the caller must probe now, and the channel of
// the comparison in progress, if there is one.
func (p *Pool) beginProbes(stores []*remote.Store, limit, bytes int) ([]*remote.Store, chan struct{}) {
	now := p.opts.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	state := &p.probeSchedule
	busy := false
	for _, g := range p.trackers {
		busy = busy || g.sendingBytes >= chainBytesMin
		if now.Sub(state.lastWrite) > probeTTL {
			g.slowLink = false
			g.probedAt = time.Time{}
		}
	}

	state.writtenBytes += int64(bytes)
	state.lastWrite = now
	if busy || state.roundDone != nil { // a probe behind other bytes would tell nothing
		return nil, state.roundDone
	}
	lastProbeOf := func(s *remote.Store) time.Time { return p.trackerLocked(s.Peer()).probedAt }
	// The peers that have waited longest for a probe come first.
	slices.SortFunc(stores, func(a, b *remote.Store) int { return lastProbeOf(a).Compare(lastProbeOf(b)) })
	if !lastProbeOf(stores[0]).IsZero() &&
		(state.writtenBytes < reprobeBytes || now.Sub(state.lastRoundAt) < probeInterval) {
		return nil, nil
	}

	stores = stores[:min(limit, len(stores))]
	for _, store := range stores {
		p.trackerLocked(store.Peer()).probedAt = now
	}
	state.roundDone = make(chan struct{})
	state.lastRoundAt = now
	state.writtenBytes = 0
	return stores, state.roundDone
}

// raceProbes sends the given number of bytes to all stores at once. It returns the time in which the needed number of
// them had answered, and which peers are slow. The winners may merely have had more of this peer's own link, so the
// others get that time again, each. Without enough answers it returns nil.
func raceProbes(
	callerCtx context.Context, stores []*remote.Store, neededPeers, bytes int,
) (slow map[cluster.PeerID]bool, took time.Duration) {
	ctx, cancel := context.WithCancel(callerCtx)
	defer cancel()
	began := time.Now()
	limit := time.NewTimer(probeTimeout)
	defer limit.Stop()
	type probeResult struct {
		peer cluster.PeerID
		err  error
	}

	results := make(chan probeResult, len(stores))
	slow = map[cluster.PeerID]bool{}
	for _, s := range stores {
		// A peer counts as slow until it has answered.
		slow[s.Peer()] = true
		go func() { results <- probeResult{s.Peer(), s.Probe(ctx, bytes)} }() // ends with ctx, and borrows nothing
	}

	for left := len(stores); left > 0; {
		select {
		case <-limit.C:
			left = 0
		case r := <-results:
			left--
			if r.err != nil {
				delete(slow, r.peer)
				continue
			}
			slow[r.peer] = false
			neededPeers--
			if neededPeers == 0 {
				took = time.Since(began)
				limit.Reset(time.Duration(left)*took + probeSlack)
			}
		}
	}

	if neededPeers > 0 {
		return nil, 0
	}
	return slow, took
}

// markSlow marks the peers in v whose links have lost a comparison.
func (p *Pool) markSlow(v cluster.View) {
	now := p.opts.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range v.Peers {
		v.Peers[i].Slow = p.isSlowLinkLocked(v.Peers[i].ID, now)
	}
}

func (p *Pool) isSlowLinkLocked(id cluster.PeerID, now time.Time) bool {
	return p.trackerLocked(id).slowLink && now.Sub(p.probeSchedule.lastWrite) <= probeTTL
}
