package pool

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/progress"
)

// Sync returns once everything that was put at each of peers before the call survives a crash of its machine. It asks
// all peers at once, and callers that ask the same peer share its answer. If some peers fail, the error joins their
// errors; the others have synced nevertheless.
func (p *Pool) Sync(ctx context.Context, peers []cluster.PeerID) error {
	var failed []error
	for _, err := range p.SyncEach(ctx, peers) {
		if err != nil {
			failed = append(failed, err)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return fault.WrapKind("pool sync", fault.KindOf(failed[0]), errors.Join(failed...))
}

// SyncEach is Sync with one result for each peer, in the same order, for callers that can do without some of them.
func (p *Pool) SyncEach(ctx context.Context, peers []cluster.PeerID) []error {
	errs := make([]error, len(peers))
	var wg sync.WaitGroup
	for i, peer := range peers {
		wg.Go(func() { errs[i] = fault.Wrap("pool sync of "+peer.Short(), p.syncOne(ctx, peer)) })
	}
	wg.Wait()
	return errs
}

// SyncLocations syncs all peers of the locations. It succeeds if at least one peer of each location has synced. So if a
// peer dies between a write and its fsync, one replica is lost, but the fsync succeeds. It returns the failed peers,
// whose replicas must not count as synced. The error has the kind of one of their failures. It waits for a peer whose
// disk has stalled only if a location has no other peer left.
func (p *Pool) SyncLocations(
	ctx context.Context, locations []placement.ExtentLocation,
) (failed []cluster.PeerID, err error) {
	return p.syncLocations(ctx, locations, p.SyncEach)
}

// SyncResponsivePeers is SyncLocations, but also does without a silent peer whose link may only be full.
func (p *Pool) SyncResponsivePeers(
	ctx context.Context, locations []placement.ExtentLocation,
) (failed []cluster.PeerID, err error) {
	return p.syncLocations(ctx, locations, func(ctx context.Context, peers []cluster.PeerID) []error {
		errs := make([]error, len(peers))
		results := make([]chan error, len(peers))
		for i := range peers {
			results[i] = make(chan error, 1)
			go func() { results[i] <- p.SyncEach(ctx, peers[i:i+1])[0] }() // it ends with the time limit of the sync
		}
		for i, peer := range peers {
			errs[i] = p.awaitUnlessSilent(peer, results[i])
		}
		return errs
	})
}

func (p *Pool) awaitUnlessSilent(peer cluster.PeerID, result <-chan error) error {
	for wait := silentFirstCheck; ; wait = silentPollInterval {
		select {
		case err := <-result:
			return err
		case <-time.After(wait):
			if peer != p.opts.Self && p.opts.Silent(peer) {
				return errSilent
			}
		}
	}
}

func (p *Pool) syncLocations(
	ctx context.Context, locations []placement.ExtentLocation, syncEach func(context.Context, []cluster.PeerID) []error,
) (failed []cluster.PeerID, err error) {
	var peers []cluster.PeerID
	for _, l := range locations {
		peers = append(peers, l.Peers...)
	}
	slices.SortFunc(peers, cluster.PeerID.Compare)
	peers = slices.Compact(peers)

	errs := syncEach(ctx, peers)
	p.retryStalledSyncs(ctx, locations, peers, errs)
	var causes []error
	for i, err := range errs {
		if err != nil {
			failed = append(failed, peers[i])
			causes = append(causes, err)
		}
	}

	for _, l := range locations {
		if !slices.ContainsFunc(l.Peers, func(id cluster.PeerID) bool { return !slices.Contains(failed, id) }) {
			if len(causes) == 0 {
				return nil, fault.New("pool sync", fault.Invalid, "a location without peers")
			}
			kind := fault.KindOf(causes[0])
			if kind == fault.ReadOnly { // one store has stopped, but the drive still takes writes
				kind = fault.Unreachable
			}
			return failed, fault.WrapKind("pool sync", kind, errors.Join(causes...))
		}
	}
	return failed, nil
}

// retryStalledSyncs repeats the syncs that were given up because of a stalled disk or a slow link, if a location
// depends on them. The disk may answer in a moment, and the fsync would otherwise fail. errs has the result for each of
// peers, and is updated.
func (p *Pool) retryStalledSyncs(
	ctx context.Context, locations []placement.ExtentLocation, peers []cluster.PeerID, errs []error,
) {
	if errors.Join(errs...) == nil {
		return
	}
	synced := func(id cluster.PeerID) bool { return errs[slices.Index(peers, id)] == nil }
	needed := map[cluster.PeerID]bool{}
	for _, l := range locations {
		if !slices.ContainsFunc(l.Peers, synced) {
			for _, id := range l.Peers {
				needed[id] = true
			}
		}
	}

	v := p.opts.View()
	var wg sync.WaitGroup
	for i, id := range peers {
		peer := v.Find(id)
		store := p.opts.Store(id)
		if needed[id] && errors.Is(errs[i], fault.Timeout) && peer != nil && store != nil &&
			(peer.Stalled || p.isSlow(id) || !p.opts.Silent(id)) {
			wg.Go(func() {
				ctx, cancel := p.withIdleTimeout(ctx, id, lastResortTimeout)
				defer cancel()
				errs[i] = fault.Wrap("pool sync of "+id.Short(), store.Sync(ctx))
			})
		}
	}
	wg.Wait()
}

// spinUpTime is the time that a sleeping hard disk takes to wake up. A sync that is given up meanwhile costs a replica.
const spinUpTime = 10 * time.Second

// syncOne syncs one peer. It gives up if the peer falls silent, because most callers can do without one peer.
func (p *Pool) syncOne(ctx context.Context, peer cluster.PeerID) error {
	store := p.opts.Store(peer)
	if store == nil {
		return unknownPeer(peer)
	}

	p.mu.Lock()
	coalescer := p.syncCoalescers[peer]
	if coalescer == nil {
		coalescer = &syncCoalescer{}
		p.syncCoalescers[peer] = coalescer
	}
	p.mu.Unlock()

	ctx, release := p.cancelWhenGone(ctx, peer)
	defer release()

	// The progress of the shared sync also counts as this caller's.
	defer progress.Follow(ctx, coalescer.progressCount.Load)()
	return explainSilence(ctx, coalescer.do(ctx, func() error {
		// Other callers share this sync, so it must not end when the caller that runs it gives up.
		shared := progress.Observe(context.WithoutCancel(ctx), func() { coalescer.progressCount.Add(1) })
		ctx, cancel := p.withIdleTimeout(shared, peer, p.opts.SyncTimeout+spinUpTime)
		defer cancel()
		ctx, release := p.cancelWhenGone(ctx, peer)
		defer release()
		return explainSilence(ctx, classifyError(shared, ctx, store.Sync(ctx)))
	}))
}

// syncCoalescer runs one sync at a time. All callers that arrive meanwhile share the next one. They cannot share the
// running one, because it might not cover their bytes.
type syncCoalescer struct {
	progressCount atomic.Uint64 // counts the progress of all syncs

	mu        sync.Mutex
	running   bool
	nextBatch *coalescedSyncBatch // has callers, but has not started
}

// coalescedSyncBatch is one future sync. The caller that takes its token runs it.
type coalescedSyncBatch struct {
	token chan struct{} // capacity 1
	done  chan struct{}
	err   error // set before done is closed
}

func (c *syncCoalescer) do(ctx context.Context, run func() error) error {
	c.mu.Lock()
	batch := c.nextBatch
	if batch == nil {
		batch = &coalescedSyncBatch{token: make(chan struct{}, 1), done: make(chan struct{})}
		c.nextBatch = batch

		// No sync is running that could hand the token on.
		if !c.running {
			batch.token <- struct{}{}
		}
	}
	c.mu.Unlock()

	select {
	case <-batch.done:
		return batch.err
	case <-ctx.Done():
		return fault.WrapKind("wait for sync", fault.KindOfContext(ctx), ctx.Err())
	case <-batch.token:
	}

	// From here on, new callers get a later round, because this sync may not cover their bytes.
	c.mu.Lock()
	c.running = true
	c.nextBatch = nil
	c.mu.Unlock()
	batch.err = run()
	close(batch.done)

	c.mu.Lock()
	c.running = false
	if c.nextBatch != nil {
		c.nextBatch.token <- struct{}{}
	}
	c.mu.Unlock()
	return batch.err
}
