package pool

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/erasure"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// shardHedgeFactor is the factor by which a read waits longer for a shard than for a replica before it asks other
// peers. Rebuilding a shard costs as many reads as there are data shards. On busy peers that would delay all other
// reads. A read does not wait for a peer that is known to be silent.
const shardHedgeFactor = 4

// Stripe describes the shards that WriteStripe has written to their peers' disks.
type Stripe struct {
	ID     blockstore.ID // of shard 0; see placement.ShardOf
	Blocks uint32        // of each shard
	Peers  []cluster.PeerID
	Key    uint32 // that the data shards are sealed with; 0: they are not
}

// WriteStripe computes the parity of data and puts each shard on a different peer, if possible on distinct hosts and
// in distinct zones. data must consist of layout.Data shards of equal length, one behind the other. On return every
// shard is on its peer's disk and was read back from there.
//
// After an error Run deletes the written shards. The error is fault.NoSpace when fewer peers than shards can take
// one, and fault.Unreachable when too many of those did not answer. If the caller does not commit the shards to a map,
// it must call DeleteLater. The peers in assumeRoomOn are asked even if they are full; see placement.AssumeRoomOn.
func (p *Pool) WriteStripe(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
	assumeRoomOn ...cluster.PeerID,
) (s Stripe, err error) {
	k := int(layout.Data)
	n := int(layout.Data) + int(layout.Parity)
	size := len(data) / max(k, 1)
	whole := size > 0 && size*k == len(data) && size%blockstore.Size == 0
	if !layout.IsStriped() || !whole || size > blockstore.MaxBlocks*blockstore.Size {
		return s, fault.New("pool stripe", fault.Invalid, "%d bytes for %d+%d", len(data), layout.Data, layout.Parity)
	}

	release, err := p.reserveBytes(ctx, n*size)
	if err != nil {
		return s, err
	}
	defer release()

	code, err := erasure.CodeFor(k, int(layout.Parity))
	if err != nil {
		return s, err
	}
	id, err := p.newID()
	if err != nil {
		return s, err
	}

	sealer, err := p.newSealer()
	if err != nil {
		return s, err
	}
	defer sealer.close()

	shards := make([][]byte, n)
	extents := make([]blockstore.Extent, n)
	for i := range k {
		b := &extents[i]
		*b = blockstore.Extent{ID: placement.ShardOf(id, i), Data: data[i*size : (i+1)*size : (i+1)*size], Note: owner}
		if err := sealer.sealAndSum(b); err != nil {
			return s, err
		}
		shards[i] = b.Data
	}

	// Parity is computed over the encrypted shards with their tags. So any shard can be rebuilt without a key.
	length := len(shards[0])
	parity := make([]byte, int(layout.Parity)*length)
	for i := k; i < n; i++ {
		shards[i] = parity[:length:length]
		parity = parity[length:]
	}
	if err := code.Encode(shards); err != nil {
		return s, err
	}

	s = Stripe{ID: placement.ShardOf(id, 0), Blocks: uint32(size / blockstore.Size), Key: uint32(sealer.keyNumber)}
	for i := k; i < n; i++ {
		extents[i] = blockstore.Extent{
			ID:   placement.ShardOf(id, i),
			Data: shards[i],
			Note: owner,
			Key:  s.Key,
			Sums: blockstore.SumsOf(shards[i], s.Blocks, s.Key != 0),
		}
	}
	s.Peers, err = p.putShards(ctx, s, extents, layout, assumeRoomOn)
	return s, err
}

// putShards finds a peer for each shard. It replaces peers that fail, in at most Options.Tries rounds.
func (p *Pool) putShards(
	ctx context.Context, stripe Stripe, shards []blockstore.Extent, layout placement.Layout,
	assumeRoomOn []cluster.PeerID,
) ([]cluster.PeerID, error) {
	holders := make([]cluster.PeerID, len(shards)) // peers that certainly have their shard
	var tried []cluster.PeerID
	giveUp := func(err error) ([]cluster.PeerID, error) {
		// A peer may have stored a shard although its put failed, so every peer that was tried gets a delete.
		for i := range shards {
			for _, peer := range tried {
				p.queueOrphan(peer, stripe.span(i), shards[i].Note)
			}
		}
		return nil, err
	}

	var lastErr error
	for range p.opts.Tries {
		have := slices.DeleteFunc(slices.Clone(holders), cluster.PeerID.IsZero)
		missing := len(holders) - len(have)
		if missing == 0 {
			break
		}

		v := placement.AssumeRoomOn(placement.ExcludeMaintenance(p.View()), assumeRoomOn)
		picked, _, err := p.Policy(layout, have).Pick(v, missing, stripe.Blocks, tried)
		if err != nil || len(picked) < missing {
			// There were enough peers, but some are busy or silent.
			if lastErr != nil && !errors.Is(lastErr, fault.NoSpace) {
				return giveUp(fault.WrapKind("pool stripe", fault.Unreachable, lastErr))
			}
			errTooFewPeers := fault.New("place", fault.NoSpace,
				"%d+%d shards need as many peers; %d more can take one, %d are missing",
				layout.Data, layout.Parity, len(picked), missing)
			return giveUp(fault.WrapKind("pool stripe", fault.NoSpace, errors.Join(errTooFewPeers, lastErr)))
		}

		tried = append(tried, picked...)
		// Without the shuffle the best peers would always get the data shards, and so all reads. The others would get
		// the parity, which is normally not read.
		p.mu.Lock()
		p.rng.Shuffle(len(picked), func(i, j int) { picked[i], picked[j] = picked[j], picked[i] })
		p.mu.Unlock()

		errs := make([]error, len(holders))
		var wg sync.WaitGroup
		for i := range holders {
			if !holders[i].IsZero() {
				continue
			}
			peer := picked[0]
			picked = picked[1:]
			wg.Go(func() {
				errs[i] = p.putShard(ctx, peer, stripe.span(i), shards[i])
				if errs[i] == nil {
					holders[i] = peer
				}
			})
		}
		wg.Wait()

		lastErr = errors.Join(errs...)
		if ctx.Err() != nil {
			return giveUp(fault.WrapKind("pool stripe", fault.KindOfContext(ctx), lastErr))
		}
	}

	if slices.ContainsFunc(holders, cluster.PeerID.IsZero) {
		return giveUp(fault.WrapKind("pool stripe", fault.Unreachable, lastErr))
	}
	return holders, nil
}

func (s Stripe) span(i int) blockstore.Span {
	return blockstore.Span{Extent: placement.ShardOf(s.ID, i), Count: s.Blocks}
}

// putShard puts a shard on a peer's disk, and has it read back and verified.
func (p *Pool) putShard(ctx context.Context, peer cluster.PeerID, s blockstore.Span, shard blockstore.Extent) error {
	store := p.opts.Store(peer)
	if store == nil {
		return unknownPeer(peer)
	}

	ctx, release := p.cancelWhenGone(ctx, peer)
	defer release()
	if err := p.putExtents(ctx, peer, store, s.Bytes(), []blockstore.Extent{shard}, true, copyIdleTimeout); err != nil {
		return explainSilence(ctx, err)
	}

	if p.opts.Intact != nil {
		good, err := p.opts.Intact(ctx, peer, s.Extent)
		if err == nil && good.Len() != s.Count {
			err = fault.New("read back on "+peer.Short(), fault.Corrupt, "%v is not whole", s.Extent)
		}
		return explainSilence(ctx, err)
	}

	readBack := make([]byte, len(shard.Data))
	if err := p.getFrom(ctx, peer, s, readBack); err != nil {
		return err
	}
	if !bytes.Equal(readBack, shard.Data) {
		return fault.New("read back from "+peer.Short(), fault.Corrupt, "%v differs", s.Extent)
	}
	return nil
}

// readShard fills dst with blocks of a shard. It reads them from the peer that has the shard, or rebuilds them from
// the same blocks of other shards. It rebuilds at once if that peer is silent, late, or has lost the blocks.
func (p *Pool) readShard(ctx context.Context, s blockstore.Span, loc placement.ExtentLocation, dst []byte) error {
	var causes []error
	holder := loc.Holders(s.Extent)
	canAskHolder := len(holder) == 1 && !holder[0].IsZero()
	if !canAskHolder || !p.isProbablyDown(holder[0]) {
		err := fault.New("pool read", fault.NotExist, "no peer has shard %d", placement.ShardNumber(s.Extent))
		if canAskHolder {
			var done bool
			if done, err = p.readDirect(ctx, holder[0], s, loc, dst); done {
				return err
			}
			canAskHolder = false
		}
		causes = append(causes, err)
	}

	err := p.rebuildShard(ctx, s, loc, dst)
	if err == nil || !canAskHolder {
		return lostShardError(ctx, append(causes, err)...)
	}
	return lostShardError(ctx, err, p.getFrom(ctx, holder[0], s, dst)) // the peer may answer after all
}

// lostShardError returns the error of a read for which every attempt has failed, or nil if the last cause is nil. The
// kind is fault.Damaged unless a peer that did not answer might have the blocks.
func lostShardError(ctx context.Context, causes ...error) error {
	if causes[len(causes)-1] == nil {
		return nil
	}
	kind := fault.Damaged
	for _, err := range causes {
		switch fault.KindOf(err) {
		case fault.NotExist, fault.Corrupt, fault.Damaged:
		default:
			kind = fault.Unreachable
		}
	}
	if ctx.Err() != nil {
		kind = fault.KindOfContext(ctx)
	}
	return fault.WrapKind("pool read", kind, errors.Join(causes...))
}

// isProbablyDown reports whether a peer probably does not answer.
func (p *Pool) isProbablyDown(id cluster.PeerID) bool {
	if id == p.opts.Self {
		return false
	}
	v := p.opts.View()
	peer := v.Find(id)
	return peer == nil || p.opts.Silent(id) || (!peer.Available() && !p.opts.Answers(id))
}

// readDirect reads blocks from the peer that has them. If that takes much longer than usual, it also rebuilds them,
// and uses the first good answer. done is false if only the peer was asked and it failed.
func (p *Pool) readDirect(
	ctx context.Context, holder cluster.PeerID, s blockstore.Span, loc placement.ExtentLocation, dst []byte,
) (done bool, err error) {
	if holder == p.opts.Self {
		err := p.getFrom(ctx, holder, s, dst)
		return err == nil, err
	}

	getCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	getErr := make(chan error, 1)
	// The code below waits for it, because the caller owns dst.
	go func() { getErr <- p.getFrom(getCtx, holder, s, dst) }()

	hedgeTimer := time.NewTimer(shardHedgeFactor * p.hedgeDelay(holder, s.Bytes()))
	defer hedgeTimer.Stop()
	for stallDetector := p.newStallDetector(holder); ; hedgeTimer.Reset(hedgeDelayMin) {
		select {
		case err := <-getErr:
			return err == nil, err
		case <-hedgeTimer.C:
		}
		if !stallDetector.isQueued() {
			break
		}
	}

	buildCtx, stop := context.WithCancel(ctx)
	defer stop()
	rebuildDone := make(chan error, 1)

	// The get may still write to dst, so the rebuild has a buffer of its own.
	rebuilt := make([]byte, len(dst))
	go func() { rebuildDone <- p.rebuildShard(buildCtx, s, loc, rebuilt) }()
	select {
	case err := <-getErr:
		if err == nil {
			stop()
			<-rebuildDone
			return true, nil
		}
		if rebuildErr := <-rebuildDone; rebuildErr != nil {
			return true, lostShardError(ctx, err, rebuildErr)
		}
	case rebuildErr := <-rebuildDone:
		if rebuildErr != nil {
			return true, lostShardError(ctx, rebuildErr, <-getErr)
		}

		// The get must have returned before dst is overwritten.
		cancel()
		<-getErr
	}
	copy(dst, rebuilt)
	return true, nil
}

// rebuildShard fills dst with blocks of a shard from the same blocks of as many other shards as there are data shards.
// It first asks the peers that should answer first, and then others for those that fail or are late.
func (p *Pool) rebuildShard(ctx context.Context, s blockstore.Span, loc placement.ExtentLocation, dst []byte) error {
	k := int(loc.Data)
	wantedShard := placement.ShardNumber(s.Extent)
	var others []cluster.PeerID
	for i, peer := range loc.Peers {
		if i != wantedShard && !peer.IsZero() {
			others = append(others, peer)
		}
	}

	if len(others) < k || wantedShard >= len(loc.Peers) {
		return fault.New("pool rebuild", fault.NotExist, "%d other shards, %d are needed", len(others), k)
	}
	code, err := erasure.CodeFor(k, int(loc.Parity))
	if err != nil {
		return err
	}

	weight := min(int64(k)*s.Bytes(), p.opts.Bytes)
	if err := p.rebuildBudget.Acquire(ctx, weight); err != nil {
		return fault.WrapKind("pool rebuild", fault.KindOfContext(ctx), err)
	}
	defer p.rebuildBudget.Release(weight)
	shards, err := p.gatherShards(ctx, s, loc, p.sortForRead(others), k, len(dst))
	if err != nil {
		return err
	}

	data, err := code.Rebuild(shards, wantedShard)
	if err != nil {
		return err
	}
	copy(dst, data)
	return nil
}

// gatherShards reads the blocks of s, which have the given size, from k of the other shards and returns them by shard
// number.
func (p *Pool) gatherShards(
	ctx context.Context, s blockstore.Span, loc placement.ExtentLocation, peers []cluster.PeerID, k, bytes int,
) ([][]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type shardResult struct {
		shard int
		data  []byte
		err   error
	}

	answers := make(chan shardResult, len(peers))
	running := 0
	defer func() {
		cancel()
		for ; running > 0; running-- {
			<-answers
		}
	}()

	hedgeTimer := time.NewTimer(time.Hour)
	defer hedgeTimer.Stop()
	startNext := func() {
		peer := peers[0]
		peers = peers[1:]
		i := slices.Index(loc.Peers, peer)
		running++
		hedgeTimer.Reset(shardHedgeFactor * p.hedgeDelay(peer, s.Bytes()))
		go func() {
			result := shardResult{shard: i, data: make([]byte, bytes)}
			shardSpan := s
			shardSpan.Extent = placement.ShardOf(s.Extent, i)
			result.err = p.getFrom(ctx, peer, shardSpan, result.data)
			answers <- result
		}()
	}
	for range k {
		startNext()
	}

	shards := make([][]byte, len(loc.Peers))
	var causes []error
	for got := 0; got < k; {
		if running == 0 {
			return nil, readError(ctx, causes)
		}
		select {
		case <-hedgeTimer.C:
			if len(peers) > 0 {
				startNext()
			}
		case result := <-answers:
			running--
			if result.err == nil {
				shards[result.shard] = result.data
				got++
				continue
			}
			causes = append(causes, result.err)
			if len(peers) > 0 {
				startNext()
			}
		}
	}
	return shards, nil
}
