package pool

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// hedgeDelayMin is the shortest time that a get may take before another replica is asked too.
const hedgeDelayMin = 50 * time.Millisecond

// farHedgeDelay takes its place if the next replica is on a far peer, whose line is slower than a busy disk nearby.
const farHedgeDelay = 2 * time.Second

// Read fills dst, which must be s.Bytes() long, with the blocks of s from one of the replicas in loc, and verifies
// every block. It prefers the local replica, then the one that should answer first. If a replica fails, or takes more
// than three times as long as usual, Read also asks the next one. The first good answer wins. Missing or corrupt
// replicas are reported to OnBad. The read still succeeds if each block is good in at least one replica. If the extent
// is a shard of an erasure-coded stripe, Read asks the peer with that shard, or rebuilds the blocks from other shards
// (readShard).
//
// Read returns fault.Damaged if a block is missing or corrupt in every replica. It returns fault.Unreachable if no
// replica was good and at least one did not answer in time. After an error the content of dst is undefined. No store
// writes to dst after Read has returned.
func (p *Pool) Read(ctx context.Context, s blockstore.Span, loc placement.ExtentLocation, dst []byte) error {
	if int64(len(dst)) != s.Bytes() || s.Count == 0 {
		return fault.New("pool read", fault.Invalid, "%d bytes for %d blocks", len(dst), s.Count)
	}
	if loc.IsSealed() {
		return p.readSealed(ctx, s, loc, dst)
	}
	return p.ReadStored(ctx, s, loc, dst)
}

// readWhole reads the whole span from one replica.
func (p *Pool) readWhole(
	ctx context.Context, s blockstore.Span, from []cluster.PeerID, dst []byte, fetch getFunc,
) error {
	peers := p.sortForRead(from)
	var causes []error

	// The local replica is read without a hedge, which saves a goroutine and a timer.
	if len(peers) > 0 && peers[0] == p.opts.Self {
		err := p.getWith(ctx, fetch, p.opts.Self, s, dst)
		if err == nil {
			return nil
		}
		causes = append(causes, err)
		peers = peers[1:]
	}
	return p.hedgedGet(ctx, fetch, peers, s, dst, causes)
}

// hedgeDelay returns how long peer may take to answer before another one is asked too.
func (p *Pool) hedgeDelay(peer cluster.PeerID, bytes int64) time.Duration {
	now := p.opts.Now()
	p.mu.Lock()
	usual := float64(p.trackerLocked(peer).getLatency.decayed(now)) * sizeFactor(bytes)
	p.mu.Unlock()
	return max(hedgeDelayMin, time.Duration(3*usual))
}

// getFrom reads from one peer and reports a missing or rotten replica.
func (p *Pool) getFrom(ctx context.Context, peer cluster.PeerID, s blockstore.Span, into []byte) error {
	return p.getWith(ctx, blockstore.Store.Get, peer, s, into)
}

// getFunc is Store.Get, or a function with the same errors.
type getFunc func(store blockstore.Store, ctx context.Context, s blockstore.Span, into []byte) error

func (p *Pool) getWith(ctx context.Context, fetch getFunc, peer cluster.PeerID, s blockstore.Span, into []byte) error {
	store := p.opts.Store(peer)
	if store == nil {
		return unknownPeer(peer)
	}
	done := p.startGet(peer, s.Bytes())
	getCtx, cancel := p.withGetTimeout(ctx, peer)
	defer cancel()
	err := classifyError(ctx, getCtx, fetch(store, getCtx, s, into))
	done(err)
	if err == nil {
		return nil
	}
	p.reportIfBad(peer, s, err)
	return fault.Wrap("pool get from "+peer.Short(), err)
}

// reportIfBad calls OnBad if the error of a get shows a missing or rotten replica.
func (p *Pool) reportIfBad(peer cluster.PeerID, s blockstore.Span, err error) {
	if kind := fault.KindOf(err); kind == fault.NotExist || kind == fault.Corrupt {
		p.opts.OnBad(peer, s, kind)
	}
}

// readError returns the error of a read for which all replicas failed.
func readError(ctx context.Context, causes []error) error {
	// The data counts as damaged only if every replica has answered that it is missing or corrupt.
	kind := fault.Damaged
	for _, err := range causes {
		if !errors.Is(err, fault.NotExist) && !errors.Is(err, fault.Corrupt) {
			kind = fault.Unreachable
		}
	}
	if ctx.Err() != nil {
		kind = fault.KindOfContext(ctx)
	}
	if len(causes) == 0 {
		return fault.New("pool read", kind, "no replica is listed")
	}
	return fault.WrapKind("pool read", kind, errors.Join(causes...))
}

// sortForRead sorts peers into the order in which to ask them. This peer comes first. Live peers come before suspect
// peers, and these before all others. Within each class, near peers come before far ones, direct links before relayed
// links, and fast peers before slow peers. No peer is left out, because the view may be wrong.
func (p *Pool) sortForRead(peers []cluster.PeerID) []cluster.PeerID {
	if len(peers) == 0 || len(peers) == 1 || peers[0] == p.opts.Self {
		return peers // the common case must cost nothing; if this peer's replica fails, any order will do
	}
	if i := slices.Index(peers, p.opts.Self); i > 0 {
		return slices.Concat(peers[i:], peers[:i])
	}

	v := p.opts.View()
	now := p.opts.Now()
	silent := make([]bool, len(peers))
	relayed := make([]bool, len(peers))
	for i, id := range peers {
		silent[i] = p.opts.Silent(id)
		relayed[i] = p.opts.Relayed(id)
	}

	type readRank struct {
		class        int // four times the class, plus two for a far peer, plus one for a relayed link
		expectedWait time.Duration
	}
	ranks := map[cluster.PeerID]readRank{}
	p.mu.Lock()
	for i, id := range peers {
		r := readRank{class: 2}
		switch peer := v.Find(id); {
		case id == p.opts.Self:
			r.class = -1
		case peer == nil:
			r.class = 3
		case peer.Available() && !silent[i]:
			r.class = 0
		case peer.Available(), peer.Seen == cluster.Suspect:
			r.class = 1
		}

		r.class *= 4
		if relayed[i] {
			r.class++
		}
		if v.Far(id) {
			r.class += 2
		}

		g := p.trackerLocked(id)
		r.expectedWait = g.getLatency.decayed(now) * time.Duration(1+g.activeGets)
		ranks[id] = r
	}
	p.mu.Unlock()

	peers = slices.Clone(peers)
	slices.SortStableFunc(peers, func(a, b cluster.PeerID) int {
		ra := ranks[a]
		rb := ranks[b]
		return cmp.Or(cmp.Compare(ra.class, rb.class), cmp.Compare(ra.expectedWait, rb.expectedWait))
	})
	return peers
}
