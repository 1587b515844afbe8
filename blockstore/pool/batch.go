package pool

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/progress"
)

// SpanRead has the arguments of one Read in a batch.
type SpanRead struct {
	Span     blockstore.Span
	Location placement.ExtentLocation
	Dst      []byte
}

// batchedRead is the progress of a SpanRead.
type batchedRead struct {
	*SpanRead
	holders []cluster.PeerID // those that were not asked yet, best first

	mu   sync.Mutex  // held while Dst is written, because a hedged read may get two answers at once
	done atomic.Bool // Dst has the verified blocks
}

// ReadBatch reads many small spans with one request for each peer, and reports which of them it has filled. It needs
// level.TrueResults. Each span is verified by itself. Those that a peer lacks, has spoilt or delays are asked of their
// next holders, again together. Missing or corrupt replicas are reported to OnBad.
//
// The caller passes the remaining spans to Read, which has further means and tells the error. ReadBatch leaves to it
// shards, logged extents and silent peers. No store writes to a buffer after ReadBatch has returned.
func (p *Pool) ReadBatch(ctx context.Context, reads []SpanRead) (filled []bool) {
	ranking := p.rankHolders(reads)
	batch := make([]batchedRead, len(reads))
	open := make([]*batchedRead, 0, len(reads))
	holders := make([]cluster.PeerID, 0, 2*len(reads)) // of all reads
	for i := range reads {
		r := &reads[i]
		if !p.isBatchable(r) {
			continue
		}

		first := len(holders)
		for _, peer := range ranking {
			if slices.Contains(r.Location.Peers, peer) {
				holders = append(holders, peer)
			}
		}
		batch[i].SpanRead = r
		batch[i].holders = holders[first:]
		open = append(open, &batch[i])
	}

	p.askNextHolders(ctx, open)

	filled = make([]bool, len(reads))
	for i := range batch {
		filled[i] = batch[i].done.Load()
	}
	return filled
}

// isBatchable reports whether r is a valid read of a replica that the peers' stores should have.
func (p *Pool) isBatchable(r *SpanRead) bool {
	if !r.Span.IsPossible() || int64(len(r.Dst)) != r.Span.Bytes() || r.Location.IsStriped() ||
		(r.Location.IsSealed() && r.Span.First+r.Span.Count > r.Location.Blocks) {
		return false
	}
	if p.opts.Logged == nil || !MayBeLogged(r.Span.Extent) {
		return true
	}
	logged, err := p.opts.Logged.LoggedExtent(r.Span.Extent)
	return logged == nil && err == nil
}

// rankHolders returns the holders of all reads, in the order in which to ask them. It leaves out peers that are gone.
func (p *Pool) rankHolders(reads []SpanRead) []cluster.PeerID {
	var others []cluster.PeerID
	for i := range reads {
		for _, peer := range reads[i].Location.Peers {
			if peer != p.opts.Self && !slices.Contains(others, peer) {
				others = append(others, peer)
			}
		}
	}
	return append([]cluster.PeerID{p.opts.Self}, p.sortForRead(slices.DeleteFunc(others, p.isGone))...)
}

// askNextHolders asks for each unfinished read its next holder, and further ones if need be.
func (p *Pool) askNextHolders(ctx context.Context, reads []*batchedRead) {
	if ctx.Err() != nil {
		return
	}

	byPeer := map[cluster.PeerID][]*batchedRead{}
	for _, r := range reads {
		if !r.done.Load() && len(r.holders) > 0 {
			byPeer[r.holders[0]] = append(byPeer[r.holders[0]], r)
			r.holders = r.holders[1:]
		}
	}

	var wg sync.WaitGroup
	for peer, group := range byPeer {
		if peer != p.opts.Self {
			wg.Go(func() { p.hedgedBatch(ctx, peer, group) })
		}
	}

	// As in readWhole, the local replicas are read without a hedge.
	if local := byPeer[p.opts.Self]; len(local) > 0 {
		p.getBatch(ctx, p.opts.Self, local)
		p.askNextHolders(ctx, local)
	}
	wg.Wait()
}

// hedgedBatch asks peer for reads. It turns to their next holders once peer has answered, or is late by the rules of
// hedgedGet. Whichever side completes the reads stops the other.
func (p *Pool) hedgedBatch(ctx context.Context, peer cluster.PeerID, reads []*batchedRead) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopIfComplete := func() {
		if !slices.ContainsFunc(reads, func(r *batchedRead) bool { return !r.done.Load() }) {
			cancel()
		}
	}

	hedgeTimer := time.NewTimer(p.batchHedgeDelay(peer, reads))
	defer hedgeTimer.Stop()
	stallDetector := p.newStallDetector(peer)
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		p.getBatch(ctx, peer, reads)
		stopIfComplete()
	}()

	for waiting := true; waiting; {
		select {
		case <-answered:
			waiting = false
		case <-hedgeTimer.C:
			waiting = stallDetector.isQueued()
			hedgeTimer.Reset(hedgeDelayMin)
		}
	}

	p.askNextHolders(ctx, reads)
	stopIfComplete()
	<-answered
}

// batchHedgeDelay returns how long peer may take for reads before their next holders are asked too.
func (p *Pool) batchHedgeDelay(peer cluster.PeerID, reads []*batchedRead) time.Duration {
	delay := p.hedgeDelay(peer, bytesToRead(reads))
	v := p.opts.View()
	if slices.ContainsFunc(reads, func(r *batchedRead) bool { return len(r.holders) > 0 && v.Far(r.holders[0]) }) {
		return max(delay, farHedgeDelay)
	}
	return delay
}

func bytesToRead(reads []*batchedRead) (bytes int64) {
	for _, r := range reads {
		bytes += r.Span.Bytes()
	}
	return bytes
}

// getBatch asks one peer for reads, and finishes those whose blocks are good.
func (p *Pool) getBatch(ctx context.Context, peer cluster.PeerID, reads []*batchedRead) {
	store := p.opts.Store(peer)
	if store == nil {
		return
	}
	spans := make([]blockstore.StoredSpan, len(reads))
	for i, r := range reads {
		spans[i] = blockstore.StoredSpan{Span: r.Location.StoredSpan(r.Span), Sealed: r.Location.IsSealed()}
	}

	done := p.startGet(peer, bytesToRead(reads))
	getCtx, cancel := p.withBatchTimeout(ctx, peer)
	defer cancel()

	opener := batchOpener{keys: p.opts.Keys}
	err := blockstore.LendBatch(getCtx, store, spans, func(i int, data []byte, sums []blockstore.Sum, err error) {
		progress.Report(getCtx)
		if err == nil {
			err = opener.finish(reads[i], data, sums)
		}
		if err != nil {
			p.reportIfBad(peer, spans[i].Span, err)
		}
	})
	done(classifyError(ctx, getCtx, err))
}

// withBatchTimeout is withGetTimeout for a batch. A local disk may have to seek for each span, so its limit applies to
// each of them.
func (p *Pool) withBatchTimeout(ctx context.Context, peer cluster.PeerID) (context.Context, func()) {
	if peer == p.opts.Self {
		return p.withIdleTimeout(ctx, peer, p.opts.GetTimeout)
	}
	return p.withGetTimeout(ctx, peer)
}

// batchOpener verifies and decrypts the spans of one answer.
type batchOpener struct {
	keys    KeySource
	number  crypt.KeyNumber // of ciphers; 0 before the first sealed span
	ciphers *crypt.CipherSource
}

// finish fills the buffer of r from the stored blocks, if they are good and no other answer has done so. It returns
// fault.Corrupt if they do not match their sums.
func (o *batchOpener) finish(r *batchedRead, data []byte, sums []blockstore.Sum) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done.Load() {
		return nil
	}

	if !r.Location.IsSealed() {
		if err := blockstore.Verify(data, sums); err != nil {
			return err
		}
		copy(r.Dst, data)
		r.done.Store(true)
		return nil
	}

	cipher, err := o.cipherOf(r.SpanRead)
	if err != nil {
		return fault.WrapKind("pool read", fault.Refused, err) // the replica is not at fault
	}
	// The tags prove more than the sums do, so the sums only tell whether a failure is rot.
	if cipher.Open(r.Dst, r.Span, data) != nil {
		return blockstore.Verify(data, sums)
	}
	r.done.Store(true)
	return nil
}

func (o *batchOpener) cipherOf(r *SpanRead) (*crypt.ExtentCipher, error) {
	if number := crypt.KeyNumber(r.Location.Key); number != o.number {
		key, err := o.keys.Key(number)
		if err != nil {
			return nil, err
		}
		o.number = number
		o.ciphers = key.Ciphers(number)
	}
	return o.ciphers.ExtentCipher(r.Span.Extent)
}
