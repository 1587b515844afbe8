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

// pendingExtent is an extent that is being written. A peer is in at most one of the lists "acked" and "failed".
//
// A peer may have stored the extent although its answer never came. So the list "tried" has every peer that was sent
// the extent, and the pool later deletes the extent from those that did not acknowledge it. A peer that answers
// fault.Exist is left out of that list. It has a different extent with the same ID, which must not be deleted.
type pendingExtent struct {
	extent       blockstore.Extent
	acked        []cluster.PeerID // peers that have acknowledged it
	failed       []cluster.PeerID // peers not to ask again
	full         []cluster.PeerID // those of them that had no room
	tried        []cluster.PeerID // peers that may have stored it
	bypassed     []cluster.PeerID // peers that were bypassed; they may be asked again
	chosen       []cluster.PeerID // peers chosen for this round
	awaitsReport bool             // a peer's first report may yet show room for it

	borrows bool // see blockstore.Borrows
}

// Write stores data as extents of at most w.Unit() blocks. The length of data must be a positive multiple of
// blockstore.Size. It returns the extents in order; together they cover data. Each extent is on at least one peer and
// survives a crash of that peer's process. After Pool.Sync the extent also survives a crash of the machine. If a peer
// fails or is late, Write tries another peer, in at most Options.Tries rounds. An extent that still has too few
// replicas after these rounds is marked as Degraded. A peer that did not answer is not listed in the location.
//
// After an error no extent counts as written, and the replicas that were stored are deleted in the background
// (Pool.Run). The error is fault.NoSpace when no peer may take an extent, and fault.Unreachable when the chosen peers
// did not answer. Write makes replicas even if the layout w asks for erasure coding; fs/rewrite converts them later.
// The caller owns data and must not change it before Write has returned.
func (p *Pool) Write(
	ctx context.Context, data []byte, note blockstore.ExtentOwner, w placement.Layout,
) ([]WrittenExtent, error) {
	return singleBuffer(p.write(ctx, [][]byte{data}, []blockstore.ExtentOwner{note}, w, writeMode{}))
}

// WriteAll is like WriteStrict, for several buffers. Each buffer gets its own extents and its own note. Each peer gets
// one request for all buffers. After an error, none of the buffers counts as written.
func (p *Pool) WriteAll(
	ctx context.Context, data [][]byte, notes []blockstore.ExtentOwner, w placement.Layout,
) ([][]WrittenExtent, error) {
	return p.write(ctx, data, notes, w, writeMode{strict: true})
}

// WriteSynced is like WriteStrict, but the peers also sync the extents, in the same requests.
func (p *Pool) WriteSynced(
	ctx context.Context, data []byte, note blockstore.ExtentOwner, w placement.Layout,
) ([]WrittenExtent, error) {
	return singleBuffer(p.write(ctx, [][]byte{data}, []blockstore.ExtentOwner{note}, w,
		writeMode{sync: true, strict: true}))
}

// WriteKeepingFree is like Write, but leaves a reserve of disk space free on each peer (placement.KeepFree).
func (p *Pool) WriteKeepingFree(
	ctx context.Context, data []byte, note blockstore.ExtentOwner, w placement.Layout,
) ([]WrittenExtent, error) {
	return singleBuffer(p.write(ctx, [][]byte{data}, []blockstore.ExtentOwner{note}, w, writeMode{keepFree: true}))
}

// WriteTo stores data as one extent on exactly these peers, and syncs it there. If one of them fails, nothing counts as
// written, and the replicas that were stored are deleted in the background (Pool.Run).
func (p *Pool) WriteTo(
	ctx context.Context, data []byte, note blockstore.ExtentOwner, peers []cluster.PeerID,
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

	drafts, err := p.splitIntoExtents(nil, data, note, blockstore.MaxBlocks, sealer)
	if err != nil {
		return WrittenExtent{}, err
	}

	d := drafts[0]
	d.chosen = peers
	if failed := p.putAll(ctx, p.View(), drafts, nil, true); len(failed) > 0 {
		for _, peer := range d.tried {
			p.queueOrphan(peer, spanOf(d), note)
		}
		return WrittenExtent{}, fault.Wrap("pool write", errors.Join(failed...))
	}
	return WrittenExtent{Span: spanOf(d), Location: locationOf(&d.extent, slices.Clone(peers))}, nil
}

// writeMode distinguishes Write, WriteStrict, WriteSynced and WriteKeepingFree.
type writeMode struct{ sync, strict, keepFree bool }

// singleBuffer returns the pieces of a write that had a single buffer.
func singleBuffer(pieces [][]WrittenExtent, err error) ([]WrittenExtent, error) {
	if err != nil {
		return nil, err
	}
	return pieces[0], nil
}

func (p *Pool) write(
	ctx context.Context, data [][]byte, notes []blockstore.ExtentOwner, w placement.Layout, m writeMode,
) ([][]WrittenExtent, error) {
	bytes := 0
	for _, d := range data {
		if len(d) == 0 || len(d)%blockstore.Size != 0 {
			return nil, fault.New("pool write", fault.Invalid, "%d bytes are not whole blocks", len(d))
		}
		bytes += len(d)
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

	drafts := make([]*pendingExtent, 0, len(data))
	for i, d := range data {
		if drafts, err = p.splitIntoExtents(drafts, d, notes[i], w.Unit(), sealer); err != nil {
			return nil, err
		}
	}
	for _, d := range drafts {
		d.borrows = blockstore.LoanOf(ctx) > 0
	}

	p.compareLinks(ctx, w, bytes)
	want, err := p.placeReplicas(ctx, drafts, w, m)

	// A peer may report room that its compaction has yet to free, so a strict write tries again for a while.
	for left := roomTimeout; left > 0 && m.strict && len(data) == 1 && errors.Is(err, fault.NoSpace) &&
		p.awaitRoom(ctx, drafts, int64(bytes)); left -= roomPollInterval {
		want, err = p.placeReplicas(ctx, drafts, w, m)
	}

	pieces := make([][]WrittenExtent, len(data))
	i := 0
	off := int64(0)
	for _, d := range drafts {
		// The extents are in the order of the buffers, and none spans two of them.
		if off == int64(len(data[i])) {
			i = i + 1
			off = 0
		}

		s := spanOf(d)
		pieces[i] = append(pieces[i], WrittenExtent{off, s, locationOf(&d.extent, d.acked), len(d.acked) < want})
		off += s.Bytes()

		// Delete the replicas that will not be listed in a location. A bypassed put may arrive much later, so it gets a
		// second delete.
		for _, peer := range d.tried {
			if err != nil || !slices.Contains(d.acked, peer) {
				p.queueOrphan(peer, s, d.extent.Note)
				if slices.Contains(d.bypassed, peer) {
					due := p.opts.Now().Add(latePutMax)
					p.queueDelete(pendingDelete{OrphanReplica: OrphanReplica{s, d.extent.Note}, peer: peer, due: due})
				}
			}
		}
	}

	if err != nil {
		return nil, err
	}
	return pieces, nil
}

// splitIntoExtents divides data into extents of at most unit blocks, and appends them to drafts. It encrypts the
// extents if the cluster uses encryption. Otherwise the extents share the memory of data.
func (p *Pool) splitIntoExtents(
	drafts []*pendingExtent, data []byte, note blockstore.ExtentOwner, unit uint32, sealer *extentSealer,
) ([]*pendingExtent, error) {
	for first := 0; first < len(data); first += int(unit) * blockstore.Size {
		end := min(first+int(unit)*blockstore.Size, len(data))
		id, err := p.newID()
		if err != nil {
			return nil, err
		}
		d := &pendingExtent{extent: blockstore.Extent{ID: id, Data: data[first:end:end], Note: note}}
		d.extent.Note.Off += int64(first)
		if err := sealer.sealAndSum(&d.extent); err != nil {
			return nil, err
		}
		drafts = append(drafts, d)
	}
	return drafts, nil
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

// placeReplicas stores the new extents (drafts) on peers. It returns the number of replicas that the layout w asks for,
// even if it has made fewer. It works in rounds. Each round chooses peers for the missing replicas and sends to them.
// It fails if an extent has no replica at all after the last round.
func (p *Pool) placeReplicas(
	ctx context.Context, drafts []*pendingExtent, w placement.Layout, m writeMode,
) (want int, err error) {
	var causes []error
	for try := 0; ; try++ {
		v := p.viewFor(ctx)
		if m.strict {
			markUnreported(&v, drafts)
			if err := checkRoom(&v, drafts, w); err != nil {
				return want, err
			}
		}

		// The limit is tested after the check of room, so that the refusals of the last round count too.
		if try == p.opts.Tries {
			break
		}
		if m.keepFree {
			v = placement.KeepFree(v)
		}

		var anyChosen bool
		if want, anyChosen, err = p.pickPeers(v, drafts, w, m); err != nil {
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

		failed := p.putAll(ctx, v, drafts, &w, m.sync)
		causes = append(causes, failed...)
		if len(failed) == 0 || ctx.Err() != nil {
			break
		}
		if m.strict && onlyNoSpace(failed) {
			try-- // a refusal is quick, and each peer refuses only once
		}
	}
	if slices.ContainsFunc(causes, func(err error) bool { return errors.Is(err, fault.Exist) }) {
		return want, fault.WrapKind("pool write", fault.Exist, errors.Join(causes...)) // an id was not unique
	}
	// One replica of each extent is enough. The caller marks the extents with too few as degraded.
	if !slices.ContainsFunc(drafts, func(d *pendingExtent) bool { return len(d.acked) == 0 }) {
		return want, nil
	}

	kind := fault.Unreachable
	if ctx.Err() != nil {
		kind = fault.KindOfContext(ctx)
	} else if onlyNoSpace(causes) {
		kind = fault.NoSpace
	}
	return want, fault.WrapKind("pool write", kind, errors.Join(causes...))
}

// pickPeers chooses this round's peers for every draft that lacks replicas. It adds each draft's size to the load of
// the chosen peers in v, so that the following drafts spread over other peers. It returns the number of replicas that
// the layout w asks for, and whether it has chosen any peer. If it found no peer for some draft, the error says why.
func (p *Pool) pickPeers(
	v cluster.View, drafts []*pendingExtent, w placement.Layout, m writeMode,
) (want int, anyChosen bool, err error) {
	want = targetCopies(w, &v)
	p.demoteBypassed(v)
	p.markSlow(v)
	freshPolicy := p.Policy(w, nil)

	for _, d := range drafts {
		d.chosen = nil
		n := want - len(d.acked)
		if v.Far(v.Self) && slices.Contains(d.acked, v.Self) { // want counts only near replicas
			n++
		}
		if n <= 0 {
			continue
		}

		policy := freshPolicy
		if len(d.acked) > 0 {
			policy = p.Policy(w, d.acked)
		}
		blocks := uint32(len(d.extent.Sums))
		if m.strict {
			trustReports(&v, spanOf(d).Bytes())
		}

		picked, _, pickErr := policy.Pick(v, n, blocks, slices.Concat(d.acked, d.failed))
		if p.forgiveErrors(v, w, d.acked, picked) {
			picked, _, pickErr = policy.Pick(v, n, blocks, slices.Concat(d.acked, d.failed))
		}
		if pickErr != nil && len(d.acked) == 0 { // no replica yet, so also accept peers with many recent errors
			for i := range v.Peers {
				v.Peers[i].Errors = 0
			}
			picked, _, pickErr = policy.Pick(v, n, blocks, d.failed)
		}
		if pickErr != nil && len(d.acked) == 0 && len(d.failed) > 0 {
			// No other peer is left: asking the failed ones again is better than losing the bytes.
			d.failed = slices.Clone(d.full)
			picked, _, pickErr = policy.Pick(v, n, blocks, d.failed)
		}
		if pickErr != nil && len(d.acked) == 0 && m.strict { // no near peer takes it
			picked, _, pickErr = policy.Pick(placement.TreatFarAsNear(v), n, blocks, d.failed)
		} else if len(d.tried) == 0 && placement.KeepsOwnReplica(v, w, blocks) {
			picked = append(picked, v.Self)
		}

		if pickErr != nil {
			err = pickErr
			continue
		}
		d.chosen = picked
		anyChosen = true
		for _, id := range picked {
			v.Find(id).InFlight += int64(len(d.extent.Data))
		}
	}
	return want, anyChosen, err
}

// forgiveErrors clears the recent errors of the peers in v that seem well again, if an extent would be unsafe with only
// the holders that it has and the picked ones. It reports whether it has cleared any.
func (p *Pool) forgiveErrors(v cluster.View, w placement.Layout, have, picked []cluster.PeerID) bool {
	hasRecovered := func(q cluster.Peer) bool {
		return q.Errors > placement.ErrorsMax && q.Trouble == "" && (q.Seen == cluster.Alive || p.opts.Answers(q.ID))
	}
	if !slices.ContainsFunc(v.Peers, hasRecovered) ||
		placement.JudgeOf(v).Verdict(w.Goal(), slices.Concat(have, picked)).Safe() {
		return false
	}
	for i := range v.Peers {
		if hasRecovered(v.Peers[i]) {
			v.Peers[i].Errors = 0
		}
	}
	return true
}

// putAll sends every draft to the peers chosen for it, one request for each peer. It records which peers have each
// draft, and returns the failures once every request was answered or given up. If a peer stops answering pings, putAll
// soon gives up its request. But it keeps waiting if one of the peer's drafts has no replica yet, and no other peer
// could take that draft. It bypasses a slow peer if the layout w permits another one; with nil it does not.
func (p *Pool) putAll(
	ctx context.Context, v cluster.View, drafts []*pendingExtent, w *placement.Layout, withSync bool,
) (failed []error) {
	byPeer := map[cluster.PeerID][]*pendingExtent{}
	for _, d := range drafts {
		for _, peer := range d.chosen {
			byPeer[peer] = append(byPeer[peer], d)
		}
	}

	onlyChoice := map[cluster.PeerID]bool{}
	for peer, ds := range byPeer {
		onlyChoice[peer] = isOnlyChoice(v, peer, ds)
	}

	hops := p.buildChains(v, byPeer)
	var mu sync.Mutex // guards the drafts and the list of failures
	var wg sync.WaitGroup
	putOne := func(peer cluster.PeerID, ds []*pendingExtent) {
		var err error
		if onlyChoice[peer] && hops[peer] == nil {
			err = p.putBatch(ctx, peer, p.opts.Store(peer), ds, withSync, lastResortTimeout)
		} else {
			spares := func() []cluster.PeerID {
				mu.Lock()
				defer mu.Unlock()
				return p.findSpares(v, w, peer, ds)
			}
			err = p.putInChain(ctx, hops[peer], peer, ds, withSync, spares)
		}

		mu.Lock()
		defer mu.Unlock()
		for _, d := range ds {
			switch err {
			case nil:
				d.acked = append(d.acked, peer)
			case errBypassed:
				d.bypassed = append(d.bypassed, peer)
			default:
				d.failed = append(d.failed, peer)
			}
			if errors.Is(err, fault.NoSpace) {
				d.full = append(d.full, peer)
			}

			// With fault.Exist the peer has another extent of this ID, which must not be deleted as an orphan.
			if !errors.Is(err, fault.Exist) && !slices.Contains(d.tried, peer) {
				d.tried = append(d.tried, peer)
			}
		}
		if err != nil {
			failed = append(failed, err)
		}
	}

	for peer, ds := range byPeer {
		if peer != p.opts.Self {
			wg.Go(func() { putOne(peer, ds) })
		}
	}

	// The local put runs in this goroutine, while the others are under way.
	if ds := byPeer[p.opts.Self]; len(ds) > 0 {
		putOne(p.opts.Self, ds)
	}
	wg.Wait()

	mu.Lock()
	defer mu.Unlock()
	w = nil // a late call of spares must not read the drafts
	return failed
}

// isOnlyChoice reports whether peer is the only choice for some draft: the draft is not stored anywhere yet, and no
// other peer is left to take it.
func isOnlyChoice(v cluster.View, peer cluster.PeerID, ds []*pendingExtent) bool {
	return slices.ContainsFunc(ds, func(d *pendingExtent) bool {
		return len(d.acked) == 0 && !slices.ContainsFunc(v.Peers, func(q cluster.Peer) bool {
			return q.ID != peer && q.Counts() && q.Available() && !slices.Contains(d.failed, q.ID) && !v.Far(q.ID)
		})
	})
}

// putBatch sends drafts to one peer. It fails if the request stands still for timeout.
func (p *Pool) putBatch(
	ctx context.Context, peer cluster.PeerID, store blockstore.Store, ds []*pendingExtent, withSync bool,
	timeout time.Duration,
) error {
	if store == nil {
		return unknownPeer(peer)
	}
	err := p.putExtents(ctx, peer, store, bytesOf(ds), extentsOf(ds), withSync, timeout)
	if err != nil && context.Cause(ctx) != errBypassed && !errors.Is(err, errChainFailed) {
		p.opts.Log.Warn("put failed", "peer", peer.Short(), "extents", len(ds), "err", err)
	}
	return err
}

func (p *Pool) putExtents(
	ctx context.Context, peer cluster.PeerID, store blockstore.Store, bytes int64, b []blockstore.Extent,
	withSync bool, timeout time.Duration,
) error {
	done := p.startPut(peer, bytes)
	putCtx, cancel := p.withIdleTimeout(ctx, peer, timeout)
	defer cancel()
	var err error
	if withSync {
		err = blockstore.PutSynced(putCtx, store, b...)
	} else {
		err = store.Put(putCtx, b...)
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
func classifyError(caller, ours context.Context, err error) error {
	switch {
	case err == nil, err == errChainFailed:
		return err
	case caller.Err() != nil:
		return fault.WrapKind("the caller stopped waiting", fault.Canceled, err)
	case ours.Err() != nil:
		return fault.WrapKind("the peer did not answer in time", fault.Timeout, err)
	}
	return err
}

func spanOf(d *pendingExtent) blockstore.Span {
	return blockstore.Span{Extent: d.extent.ID, Count: uint32(len(d.extent.Sums))}
}

func bytesOf(ds []*pendingExtent) (bytes int64) {
	for _, d := range ds {
		bytes += int64(len(d.extent.Data))
	}
	return bytes
}

func extentsOf(ds []*pendingExtent) []blockstore.Extent {
	extents := make([]blockstore.Extent, len(ds))
	for i, d := range ds {
		extents[i] = d.extent
		if d.borrows {
			extents[i].Note.Off |= blockstore.Borrows
		}
	}
	return extents
}
