package pool

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// extentWriteProgress is an extent that is being written. A peer is in at most one of the lists ackedPeers and
// failedPeers.
//
// A peer may have stored the extent although its answer never came. So triedPeers has every peer that was sent
// the extent, and the pool later deletes the extent from those that did not acknowledge it. A peer that answers
// fault.Exist is left out of that list. It has a different extent with the same ID, which must not be deleted.
type extentWriteProgress struct {
	extent        blockstore.Extent
	ackedPeers    []cluster.PeerID // peers that have acknowledged it
	failedPeers   []cluster.PeerID // peers not to ask again
	fullPeers     []cluster.PeerID // those of them that had no room
	triedPeers    []cluster.PeerID // peers that may have stored it
	bypassedPeers []cluster.PeerID // peers that were bypassed; they may be asked again
	chosenPeers   []cluster.PeerID // peers chosen for this round
	awaitsReport  bool             // a peer's first report may yet show room for it

	useAllowance bool // see blockstore.FlagUseAllowance
}

// Write stores data as extents of at most layout.Unit() blocks. The length of data must be a positive multiple of
// blockstore.Size. It returns the extents in order; together they cover data. Each extent is on at least one peer and
// survives a crash of that peer's process. After Pool.Sync the extent also survives a crash of the machine. If a peer
// fails or is late, Write tries another peer, in at most Options.Tries rounds. An extent that still has too few
// replicas after these rounds is marked as Degraded. A peer that did not answer is not listed in the location.
//
// After an error no extent counts as written, and the replicas that were stored are deleted in the background
// (Pool.Run). The error is fault.NoSpace when no peer may take an extent, and fault.Unreachable when the chosen peers
// did not answer. Write makes replicas even if the layout asks for erasure coding; fs/rewrite converts them later.
// The caller owns data and must not change it before Write has returned.
func (p *Pool) Write(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) ([]WrittenExtent, error) {
	return singleBuffer(p.write(ctx, [][]byte{data}, []blockstore.ExtentOwner{owner}, layout, writeGuaranteeFlags{}))
}

// WriteAll is like WriteStrict, for several buffers. Each buffer gets its own extents and its own owner. Each peer gets
// one request for all buffers. After an error, none of the buffers counts as written.
func (p *Pool) WriteAll(
	ctx context.Context, data [][]byte, owners []blockstore.ExtentOwner, layout placement.Layout,
) ([][]WrittenExtent, error) {
	return p.write(ctx, data, owners, layout, writeGuaranteeFlags{strict: true})
}

// WriteSynced is like WriteStrict, but the peers also sync the extents, in the same requests.
func (p *Pool) WriteSynced(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) ([]WrittenExtent, error) {
	return singleBuffer(p.write(ctx, [][]byte{data}, []blockstore.ExtentOwner{owner}, layout,
		writeGuaranteeFlags{sync: true, strict: true}))
}

// WriteKeepingFree is like Write, but leaves a reserve of disk space free on each peer (placement.WithFreeReserve).
func (p *Pool) WriteKeepingFree(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) ([]WrittenExtent, error) {
	return singleBuffer(p.write(ctx, [][]byte{data}, []blockstore.ExtentOwner{owner}, layout,
		writeGuaranteeFlags{keepFree: true}))
}

// WriteTo stores data as one extent on exactly these peers, and syncs it there. If one of them fails, nothing counts as
// written, and the replicas that were stored are deleted in the background (Pool.Run).
func (p *Pool) WriteTo(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, peers []cluster.PeerID,
) (WrittenExtent, error) {
	if n := len(data); n == 0 || n%blockstore.Size != 0 || n > blockstore.MaxBlocks*blockstore.Size || len(peers) == 0 {
		return WrittenExtent{}, fault.New("pool write", fault.Invalid, "%d bytes for %d peers", n, len(peers))
	}

	release, err := p.reserveBytes(ctx, len(data))
	if err != nil {
		return WrittenExtent{}, err
	}
	defer release()
	sealer, err := p.newSealer()
	if err != nil {
		return WrittenExtent{}, err
	}
	defer sealer.close()

	pending, err := p.splitIntoExtents(nil, data, owner, blockstore.MaxBlocks, sealer)
	if err != nil {
		return WrittenExtent{}, err
	}

	extent := pending[0]
	extent.chosenPeers = peers
	if failed := p.putAll(ctx, p.View(), pending, nil, true); len(failed) > 0 {
		for _, peer := range extent.triedPeers {
			p.queueOrphan(peer, spanOf(extent), owner)
		}
		return WrittenExtent{}, fault.Wrap("pool write", errors.Join(failed...))
	}
	return WrittenExtent{Span: spanOf(extent), Location: locationOf(&extent.extent, slices.Clone(peers))}, nil
}

// writeGuaranteeFlags distinguishes Write, WriteStrict, WriteSynced and WriteKeepingFree.
type writeGuaranteeFlags struct{ sync, strict, keepFree bool }

// singleBuffer returns the pieces of a write that had a single buffer.
func singleBuffer(pieces [][]WrittenExtent, err error) ([]WrittenExtent, error) {
	if err != nil {
		return nil, err
	}
	return pieces[0], nil
}

func (p *Pool) write(
	ctx context.Context, data [][]byte, owners []blockstore.ExtentOwner, layout placement.Layout,
	mode writeGuaranteeFlags,
) ([][]WrittenExtent, error) {
	bytes := 0
	for _, buf := range data {
		if len(buf) == 0 || len(buf)%blockstore.Size != 0 {
			return nil, fault.New("pool write", fault.Invalid, "%d bytes are not whole blocks", len(buf))
		}
		bytes += len(buf)
	}

	release, err := p.reserveBytes(ctx, bytes)
	if err != nil {
		return nil, err
	}
	defer release()
	sealer, err := p.newSealer()
	if err != nil {
		return nil, err
	}
	defer sealer.close()

	pending := make([]*extentWriteProgress, 0, len(data))
	for i, buf := range data {
		if pending, err = p.splitIntoExtents(pending, buf, owners[i], layout.Unit(), sealer); err != nil {
			return nil, err
		}
	}
	for _, d := range pending {
		d.useAllowance = blockstore.OverdraftOf(ctx) > 0
	}

	p.compareLinks(ctx, layout, bytes)
	wantCopies, err := p.placeReplicas(ctx, pending, layout, mode)

	// A peer may report room that its compaction has yet to free, so a strict write tries again for a while.
	for left := roomTimeout; left > 0 && mode.strict && len(data) == 1 && errors.Is(err, fault.NoSpace) &&
		p.awaitRoom(ctx, pending, int64(bytes)); left -= roomPollInterval {
		wantCopies, err = p.placeReplicas(ctx, pending, layout, mode)
	}

	written := make([]WrittenExtent, len(pending))
	pieces := make([][]WrittenExtent, len(data))
	i := 0
	first := 0 // the first extent of buffer i
	off := int64(0)
	for k, d := range pending {
		// The extents are in the order of the buffers, and none spans two of them.
		if off == int64(len(data[i])) {
			i++
			first = k
			off = 0
		}

		s := spanOf(d)
		written[k] = WrittenExtent{off, s, locationOf(&d.extent, d.ackedPeers), len(d.ackedPeers) < wantCopies}
		pieces[i] = written[first : k+1 : k+1]
		off += s.Bytes()

		// Delete the replicas that will not be listed in a location. A bypassed put may arrive much later, so it gets a
		// second delete.
		for _, peer := range d.triedPeers {
			if err != nil || !slices.Contains(d.ackedPeers, peer) {
				p.queueOrphan(peer, s, d.extent.Note)
				if slices.Contains(d.bypassedPeers, peer) {
					due := p.opts.Now().Add(latePutMax)
					p.queueDelete(pendingDelete{OrphanReplica: OrphanReplica{s, d.extent.Note}, peer: peer, dueAt: due})
				}
			}
		}
	}

	if err != nil {
		return nil, err
	}
	return pieces, nil
}

// splitIntoExtents divides data into extents of at most unit blocks, and appends them to pending. It encrypts the
// extents if the cluster uses encryption. Otherwise the extents share the memory of data.
func (p *Pool) splitIntoExtents(
	pending []*extentWriteProgress, data []byte, owner blockstore.ExtentOwner, unit uint32, sealer *extentSealer,
) ([]*extentWriteProgress, error) {
	unitBytes := int(unit) * blockstore.Size
	extents := make([]extentWriteProgress, (len(data)+unitBytes-1)/unitBytes)
	pending = slices.Grow(pending, len(extents))

	for i := range extents {
		first := i * unitBytes
		end := min(first+unitBytes, len(data))
		id, err := p.newID()
		if err != nil {
			return nil, err
		}

		d := &extents[i]
		d.extent = blockstore.Extent{ID: id, Data: data[first:end:end], Note: owner}
		d.extent.Note.Off += int64(first)
		if err := sealer.sealAndSum(&d.extent); err != nil {
			return nil, err
		}
		pending = append(pending, d)
	}
	return pending, nil
}

// newID returns a new extent ID: the current time in milliseconds, followed by random bytes.
func (p *Pool) newID() (blockstore.ID, error) {
	var id blockstore.ID
	binary.BigEndian.PutUint64(id[:8], uint64(p.opts.Now().UnixMilli())<<16)
	if _, err := io.ReadFull(p.opts.Random, id[6:]); err != nil {
		return id, fault.WrapKind("pool id", fault.Other, err)
	}
	return id, nil
}

// placeReplicas stores the pending extents on peers. It returns the number of replicas that the layout asks for,
// even if it has made fewer. It works in rounds. Each round chooses peers for the missing replicas and sends to them.
// It fails if an extent has no replica at all after the last round.
func (p *Pool) placeReplicas(
	ctx context.Context, pending []*extentWriteProgress, layout placement.Layout, mode writeGuaranteeFlags,
) (wantCopies int, err error) {
	var causes []error
	for try := 0; ; try++ {
		v := p.viewFor(ctx)
		if mode.strict {
			markUnreported(&v, pending)
			if err := checkRoom(&v, pending, layout); err != nil {
				return wantCopies, err
			}
		}

		// The limit is tested after the check of room, so that the refusals of the last round count too.
		if try == p.opts.Tries {
			break
		}
		if mode.keepFree {
			v = placement.WithFreeReserve(v)
		}

		var anyChosen bool
		if wantCopies, anyChosen, err = p.pickPeers(v, pending, layout, mode); err != nil {
			causes = append(causes, err)
		}
		if !anyChosen {
			break
		}
		if try == p.opts.Tries-1 {
			// putAll gives up early on a slow or silent peer if v lists another peer that the next round could try.
			// This is the last round, so hide the other peers.
			v.Peers = nil
		}

		failed := p.putAll(ctx, v, pending, &layout, mode.sync)
		causes = append(causes, failed...)
		if len(failed) == 0 || ctx.Err() != nil {
			break
		}
		if mode.strict && onlyNoSpace(failed) {
			try-- // a refusal is quick, and each peer refuses only once
		}
	}
	if slices.ContainsFunc(causes, func(err error) bool { return errors.Is(err, fault.Exist) }) {
		return wantCopies, fault.WrapKind("pool write", fault.Exist, errors.Join(causes...)) // an id was not unique
	}
	// One replica of each extent is enough. The caller marks the extents with too few as degraded.
	if !slices.ContainsFunc(pending, func(d *extentWriteProgress) bool { return len(d.ackedPeers) == 0 }) {
		return wantCopies, nil
	}

	kind := fault.Unreachable
	if ctx.Err() != nil {
		kind = fault.KindOfContext(ctx)
	} else if onlyNoSpace(causes) {
		kind = fault.NoSpace
	}
	return wantCopies, fault.WrapKind("pool write", kind, errors.Join(causes...))
}

// pickPeers chooses this round's peers for every extent that lacks replicas. It adds each extent's size to the load of
// the chosen peers in v, so that the following extents spread over other peers. It returns the number of replicas that
// the layout asks for, and whether it has chosen any peer. If it found no peer for some extent, the error says why.
func (p *Pool) pickPeers(
	v cluster.View, pending []*extentWriteProgress, layout placement.Layout, mode writeGuaranteeFlags,
) (wantCopies int, anyChosen bool, err error) {
	wantCopies = targetCopies(layout, &v)
	p.demoteBypassed(v)
	p.markSlow(v)
	freshPolicy := p.Policy(layout, nil)

	for _, d := range pending {
		d.chosenPeers = nil
		missing := wantCopies - len(d.ackedPeers)
		if v.Far(v.Self) && slices.Contains(d.ackedPeers, v.Self) { // wantCopies counts only near replicas
			missing++
		}
		if missing <= 0 {
			continue
		}

		policy := freshPolicy
		if len(d.ackedPeers) > 0 {
			policy = p.Policy(layout, d.ackedPeers)
		}
		blocks := uint32(len(d.extent.Sums))
		if mode.strict {
			capInFlightBytes(&v, spanOf(d).Bytes())
		}

		picked, _, pickErr := policy.Pick(v, missing, blocks, slices.Concat(d.ackedPeers, d.failedPeers))
		if p.clearRecoveredErrors(v, layout, d.ackedPeers, picked) {
			picked, _, pickErr = policy.Pick(v, missing, blocks, slices.Concat(d.ackedPeers, d.failedPeers))
		}
		if pickErr != nil && len(d.ackedPeers) == 0 { // no replica yet, so also accept peers with many recent errors
			for i := range v.Peers {
				v.Peers[i].Errors = 0
			}
			picked, _, pickErr = policy.Pick(v, missing, blocks, d.failedPeers)
		}
		if pickErr != nil && len(d.ackedPeers) == 0 && len(d.failedPeers) > 0 {
			// No other peer is left: asking the failed ones again is better than losing the bytes.
			d.failedPeers = slices.Clone(d.fullPeers)
			picked, _, pickErr = policy.Pick(v, missing, blocks, d.failedPeers)
		}
		if pickErr != nil && len(d.ackedPeers) == 0 && mode.strict { // no near peer takes it
			picked, _, pickErr = policy.Pick(placement.TreatFarAsNear(v), missing, blocks, d.failedPeers)
		} else if len(d.triedPeers) == 0 && placement.KeepsOwnReplica(v, layout, blocks) {
			picked = append(picked, v.Self)
		}

		if pickErr != nil {
			err = pickErr
			continue
		}
		d.chosenPeers = picked
		d.ackedPeers = slices.Grow(d.ackedPeers, len(picked))
		d.triedPeers = slices.Grow(d.triedPeers, len(picked))
		anyChosen = true
		for _, id := range picked {
			v.Find(id).InFlight += int64(len(d.extent.Data))
		}
	}
	return wantCopies, anyChosen, err
}

// clearRecoveredErrors clears the recent errors of the peers in v that seem well again, if an extent would be unsafe
// with only the holders that it has and the picked ones. It reports whether it has cleared any.
func (p *Pool) clearRecoveredErrors(v cluster.View, layout placement.Layout, have, picked []cluster.PeerID) bool {
	hasRecovered := func(peer cluster.Peer) bool {
		return peer.Errors > placement.ErrorsMax && peer.Trouble == "" &&
			(peer.Seen == cluster.Alive || p.opts.Answers(peer.ID))
	}
	if !slices.ContainsFunc(v.Peers, hasRecovered) ||
		placement.RedundancyCheckerFor(v).Verdict(layout.Goal(), slices.Concat(have, picked)).Safe() {
		return false
	}
	for i := range v.Peers {
		if hasRecovered(v.Peers[i]) {
			v.Peers[i].Errors = 0
		}
	}
	return true
}

// putAll sends every extent to the peers chosen for it, one request for each peer. It records which peers have each
// extent, and returns the failures once every request was answered or given up. If a peer stops answering pings, putAll
// soon gives up its request. But it keeps waiting if one of the peer's extents has no replica yet, and no other peer
// could take that extent. It bypasses a slow peer if layout permits another one; with nil it does not.
func (p *Pool) putAll(
	ctx context.Context, v cluster.View, pending []*extentWriteProgress, layout *placement.Layout, withSync bool,
) (failed []error) {
	byPeer := map[cluster.PeerID][]*extentWriteProgress{}
	for _, d := range pending {
		for _, peer := range d.chosenPeers {
			byPeer[peer] = append(byPeer[peer], d)
		}
	}

	onlyChoice := map[cluster.PeerID]bool{}
	for peer, batch := range byPeer {
		onlyChoice[peer] = isOnlyChoice(v, peer, batch)
	}

	hops := p.buildChains(v, byPeer)
	var mu sync.Mutex // guards the pending extents and the list of failures
	var wg sync.WaitGroup
	putOne := func(peer cluster.PeerID, batch []*extentWriteProgress) {
		var err error
		if onlyChoice[peer] && hops[peer] == nil {
			err = p.putBatch(ctx, peer, p.opts.Store(peer), batch, withSync, lastResortTimeout)
		} else {
			spares := func() []cluster.PeerID {
				mu.Lock()
				defer mu.Unlock()
				return p.findSpares(v, layout, peer, batch)
			}
			err = p.putInChain(ctx, hops[peer], peer, batch, withSync, spares)
		}

		mu.Lock()
		defer mu.Unlock()
		for _, d := range batch {
			switch err {
			case nil:
				d.ackedPeers = append(d.ackedPeers, peer)
			case errBypassed:
				d.bypassedPeers = append(d.bypassedPeers, peer)
			default:
				d.failedPeers = append(d.failedPeers, peer)
			}
			if errors.Is(err, fault.NoSpace) {
				d.fullPeers = append(d.fullPeers, peer)
			}

			// With fault.Exist the peer has another extent of this ID, which must not be deleted as an orphan.
			if !errors.Is(err, fault.Exist) && !slices.Contains(d.triedPeers, peer) {
				d.triedPeers = append(d.triedPeers, peer)
			}
		}
		if err != nil {
			failed = append(failed, err)
		}
	}

	for peer, batch := range byPeer {
		if peer != p.opts.Self {
			wg.Go(func() { putOne(peer, batch) })
		}
	}

	// The local put runs in this goroutine, while the others are under way.
	if batch := byPeer[p.opts.Self]; len(batch) > 0 {
		putOne(p.opts.Self, batch)
	}
	wg.Wait()

	mu.Lock()
	defer mu.Unlock()
	layout = nil // a late call of spares must not read the pending extents
	return failed
}

// isOnlyChoice reports whether peer is the only choice for some extent: the extent is not stored anywhere yet, and no
// other peer is left to take it.
func isOnlyChoice(v cluster.View, peer cluster.PeerID, batch []*extentWriteProgress) bool {
	return slices.ContainsFunc(batch, func(d *extentWriteProgress) bool {
		return len(d.ackedPeers) == 0 && !slices.ContainsFunc(v.Peers, func(q cluster.Peer) bool {
			return q.ID != peer && q.Counts() && q.Available() && !slices.Contains(d.failedPeers, q.ID) && !v.Far(q.ID)
		})
	})
}

// putBatch sends a batch of extents to one peer. It fails if the request stands still for timeout.
func (p *Pool) putBatch(
	ctx context.Context, peer cluster.PeerID, store blockstore.Store, batch []*extentWriteProgress, withSync bool,
	timeout time.Duration,
) error {
	if store == nil {
		return unknownPeer(peer)
	}
	err := p.putExtents(ctx, peer, store, bytesOf(batch), extentsOf(batch), withSync, timeout)
	if err != nil && context.Cause(ctx) != errBypassed && !errors.Is(err, errChainFailed) {
		p.opts.Log.Warn("put failed", "peer", peer.Short(), "extents", len(batch), "err", err)
	}
	return err
}

func (p *Pool) putExtents(
	ctx context.Context, peer cluster.PeerID, store blockstore.Store, bytes int64, extents []blockstore.Extent,
	withSync bool, timeout time.Duration,
) error {
	done := p.startPut(peer, bytes)
	putCtx, cancel := p.withIdleTimeout(ctx, peer, timeout)
	defer cancel()
	var err error
	if withSync {
		err = blockstore.PutSynced(putCtx, store, extents...)
	} else {
		err = store.Put(putCtx, extents...)
	}
	err = classifyError(ctx, putCtx, err)
	done(err)
	if err == nil {
		return nil
	}
	return fault.Wrap("pool put to "+peer.Short(), err)
}

// classifyError tells why a request failed, if a context was the reason. It wraps err with the kind fault.Canceled if
// the caller's context has ended, and fault.Timeout if only the pool's own time limit has passed.
func classifyError(callerCtx, requestCtx context.Context, err error) error {
	switch {
	case err == nil, err == errChainFailed:
		return err
	case callerCtx.Err() != nil:
		return fault.WrapKind("the caller stopped waiting", fault.Canceled, err)
	case requestCtx.Err() != nil:
		return fault.WrapKind("the peer did not answer in time", fault.Timeout, err)
	}
	return err
}

func spanOf(d *extentWriteProgress) blockstore.Span {
	return blockstore.Span{Extent: d.extent.ID, Count: uint32(len(d.extent.Sums))}
}

func bytesOf(batch []*extentWriteProgress) (bytes int64) {
	for _, d := range batch {
		bytes += int64(len(d.extent.Data))
	}
	return bytes
}

func extentsOf(batch []*extentWriteProgress) []blockstore.Extent {
	extents := make([]blockstore.Extent, len(batch))
	for i, d := range batch {
		extents[i] = d.extent
		if d.useAllowance {
			extents[i].Note.Off |= blockstore.FlagUseAllowance
		}
	}
	return extents
}
