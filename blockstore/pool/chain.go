package pool

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/remote"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	chainBytesMin = 128 << 10 // a smaller put gains less from a chain than the detour costs

	// A holder is late if it gets the bytes later than a second put from here would have brought them.
	lateSlack          = 10 * time.Millisecond  // a delay up to this does not count
	lateLimit          = 250 * time.Millisecond // after this delay, the writer sends the bytes itself
	consecutiveLateMax = 3                      // late puts after which a route is backed off

	routeBackoffFirst = time.Second // of a route that has failed; four times as long after each further failure
	routeBackoffMax   = 5 * time.Minute
)

var errChainFailed = fault.New("pool put", fault.Canceled, "the chain did not bring the bytes")

// forwardingPeerPair is the way of forwarded bytes from one holder to the next.
type forwardingPeerPair struct{ from, to cluster.PeerID }

// routeBackoff describes a route whose last use was late or has failed.
type routeBackoff struct {
	latePuts     int
	backoff      time.Duration
	backoffUntil time.Time
}

// replicationChainHop is one holder in a chain. As a store, it takes only the put that the chain was made for, and only
// once.
type replicationChainHop struct {
	blockstore.Store
	pool      *Pool
	chain     *remote.ReplicationChain
	index     int
	peer      cluster.PeerID
	prev      *replicationChainHop // nil for the first
	startedAt time.Time

	once         sync.Once
	outcomeKnown chan struct{} // closed when the fields below are set
	gotAllBytes  bool          // the holder has got all bytes
	transferTime time.Duration
}

var _ blockstore.SyncPutter = (*replicationChainHop)(nil)

// remoteStoreOf returns the store of a peer that answers and takes chains and probes, or nil.
func (p *Pool) remoteStoreOf(peer *cluster.Peer) *remote.Store {
	if peer == nil || peer.ID == p.opts.Self || !peer.Available() || p.opts.Linked == nil || !p.opts.Linked(peer.ID) {
		return nil
	}
	store, _ := p.opts.Store(peer.ID).(*remote.Store)
	return store
}

// buildChains joins peers that get the same extents, and returns their hops.
func (p *Pool) buildChains(
	v cluster.View, byPeer map[cluster.PeerID][]*extentWriteProgress,
) map[cluster.PeerID]*replicationChainHop {
	type chainCandidate struct {
		*cluster.Peer
		store *remote.Store
	}
	var candidates []chainCandidate
	for id, batch := range byPeer {
		if peer := v.Find(id); bytesOf(batch) >= chainBytesMin {
			if store := p.remoteStoreOf(peer); store != nil {
				candidates = append(candidates, chainCandidate{peer, store})
			}
		}
	}

	self := v.Find(p.opts.Self)
	if len(candidates) < 2 || self == nil {
		return nil
	}
	slices.SortFunc(candidates, func(a, b chainCandidate) int { return chainOrder(self.Zone, a.Peer, b.Peer) })
	hops := map[cluster.PeerID]*replicationChainHop{}

	// Each pass builds one chain. The candidates that do not fit into it are left for the next pass.
	for len(candidates) > 1 {
		last := candidates[0]
		batch := byPeer[candidates[0].ID]
		stores := []*remote.Store{last.store}
		var others []chainCandidate
		for _, next := range candidates[1:] {
			// A restricted peer does not forward, because it could then spoil the replicas of others.
			if last.Role == cluster.Admin && slices.Equal(batch, byPeer[next.ID]) &&
				!p.isBackedOff(forwardingPeerPair{last.ID, next.ID}) {
				last = next
				stores = append(stores, next.store)
			} else {
				others = append(others, next)
			}
		}

		candidates = others
		if len(stores) > 1 {
			p.addChain(hops, stores, batch)
		}
	}
	return hops
}

func (p *Pool) addChain(
	hops map[cluster.PeerID]*replicationChainHop, stores []*remote.Store, batch []*extentWriteProgress,
) {
	chain := remote.NewReplicationChain(p.opts.Self, stores, extentsOf(batch))
	if chain == nil {
		return
	}
	var hop *replicationChainHop
	for i, s := range stores {
		hop = &replicationChainHop{
			Store:        s,
			pool:         p,
			chain:        chain,
			index:        i,
			peer:         s.Peer(),
			prev:         hop,
			startedAt:    time.Now(),
			outcomeKnown: make(chan struct{}),
		}
		hops[hop.peer] = hop
	}
}

// chainOrder puts those holders first that can forward best. Bytes enter each zone once, beginning with the writer's.
func chainOrder(zone string, a, b *cluster.Peer) int {
	rank := func(p *cluster.Peer) (r int) {
		for _, worse := range []bool{p.Role != cluster.Admin, p.Relayed, p.Zone != zone, p.Slow} {
			r *= 2
			if worse {
				r++
			}
		}
		return r
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Zone, b.Zone), a.ID.Compare(b.ID))
}

// putInChain is putUnlessSlow for a peer that may have a hop. If the chain fails, the peer gets an ordinary put. So it
// neither loses its replica nor is bypassed for the fault of another holder.
func (p *Pool) putInChain(
	ctx context.Context, hop *replicationChainHop, peer cluster.PeerID, batch []*extentWriteProgress, withSync bool,
	spares func() []cluster.PeerID,
) error {
	if hop != nil {
		err := p.putUnlessSlow(ctx, peer, hop, batch, withSync, func() []cluster.PeerID {
			// The holder waits for bytes from another one, so the delay is not its fault.
			if hop.needsForwarding() {
				return nil
			}
			return spares()
		})
		if !errors.Is(err, errChainFailed) || ctx.Err() != nil {
			return err
		}
	}
	return p.putUnlessSlow(ctx, peer, p.opts.Store(peer), batch, withSync, spares)
}

func (h *replicationChainHop) Put(ctx context.Context, _ ...blockstore.Extent) error {
	return h.put(ctx, false)
}
func (h *replicationChainHop) PutSynced(ctx context.Context, _ ...blockstore.Extent) error {
	return h.put(ctx, true)
}

// put returns errChainFailed if an ordinary put could do better.
func (h *replicationChainHop) put(callerCtx context.Context, withSync bool) error {
	ctx, cancel := context.WithCancelCause(callerCtx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := h.chain.Feed(ctx, h.index); err != nil {
			cancel(err)
		} else {
			h.setOutcome(true)
		}
	})
	if h.prev != nil {
		wg.Go(func() {
			if h.awaitOverdue(ctx) {
				cancel(errChainFailed)
			}
		})
	}

	err := h.chain.Put(ctx, h.index, withSync)
	kind := fault.KindOf(err)
	answered := err == nil || kind == fault.NoSpace || kind == fault.Exist // by the store, which had all bytes
	h.setOutcome(answered)
	cancel(err)
	wg.Wait()

	// A put that the caller gave up before the bytes arrived says nothing about the route.
	if h.prev != nil && (h.gotAllBytes || callerCtx.Err() == nil) {
		h.recordRouteResult()
	}

	if answered || (callerCtx.Err() != nil && !h.needsForwarding()) {
		return err
	}
	h.pool.opts.Log.Debug("a chain of puts has failed", "peer", h.peer.Short(), "err", context.Cause(ctx))
	return errChainFailed
}

func (h *replicationChainHop) setOutcome(gotAllBytes bool) {
	h.once.Do(func() {
		if gotAllBytes && h.prev != nil {
			h.prev.setOutcome(true) // its own answer may come later
		}
		h.gotAllBytes = gotAllBytes
		h.transferTime = time.Since(h.startedAt)
		close(h.outcomeKnown)
	})
}

// needsForwarding reports whether the holder lacks bytes that another one must forward.
func (h *replicationChainHop) needsForwarding() bool {
	return h.prev != nil && !(clock.IsClosed(h.outcomeKnown) && h.gotAllBytes)
}

// awaitOverdue waits until the holder before has failed, or this one is too late. It returns false if neither happens.
func (h *replicationChainHop) awaitOverdue(ctx context.Context) bool {
	if !clock.Await(ctx, h.prev.outcomeKnown) {
		return false
	}
	return (!h.prev.gotAllBytes || clock.Sleep(ctx, h.prev.transferTime+h.pool.scaleTimeout(lateLimit, h.peer))) &&
		h.needsForwarding()
}

// recordRouteResult records how the route to a settled hop has served.
func (h *replicationChainHop) recordRouteResult() {
	p := h.pool
	route := forwardingPeerPair{h.prev.peer, h.peer}
	now := h.pool.opts.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	state := p.routeBackoffs[route]
	switch {
	case now.Before(state.backoffUntil): // puts that began together count once
	case h.gotAllBytes && h.transferTime <= 2*h.prev.transferTime+lateSlack:
		delete(p.routeBackoffs, route)
	default:
		state.latePuts++
		if !h.gotAllBytes || state.latePuts >= consecutiveLateMax {
			state.backoff = min(max(4*state.backoff, routeBackoffFirst+4*h.transferTime), routeBackoffMax)
			state.backoffUntil = now.Add(state.backoff)
		}
		p.routeBackoffs[route] = state
	}
}

func (p *Pool) isBackedOff(route forwardingPeerPair) bool {
	now := p.opts.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Before(p.routeBackoffs[route].backoffUntil)
}
