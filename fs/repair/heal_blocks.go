package repair

import (
	"context"
	"errors"
	"maps"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// healSuspect heals as much of one suspect as it can. health must have been read before v was taken.
func (rep *LocalReplicaRepairer) healSuspect(
	ctx context.Context, v *meta.StateView, s *suspectExtent, health blockstore.ExtentHealth,
) (healOutcome, error) {
	switch s.ino {
	case 0:
		return outcomeFileUnknown, nil
	case noFile:
		return outcomeDismissed, nil
	}

	if inLog, err := rep.isPendingInLog(v, s); err != nil {
		return outcomeRetryLater, err
	} else if inLog && len(health.Bad) == 0 {
		return outcomeDismissed, nil // RaftLogExtentFlusher has yet to store it
	}

	pieces, ownCount, err := rep.expectedPieces(v, s, health)
	if err != nil {
		return outcomeRetryLater, err
	}
	if len(pieces) > 0 && ownCount == 0 && !health.Noted {
		s.ino = 0 // another file's map must tell whether the extent is encrypted
		return outcomeFileUnknown, nil
	}

	if len(missingOrBadBlocks(pieces, health)) == 0 {
		return rep.dismiss(s), nil
	}

	if partial, err := rep.mayBePartial(v, s, health, pieces[0]); err != nil {
		return outcomeRetryLater, err
	} else if partial {
		s.ino = 0
		return outcomeFileUnknown, nil
	}

	// Examine the replica again, because a copy may have arrived between the first check and the view.
	if health, err = rep.Store.Examine(ctx, s.id); err != nil {
		return outcomeRetryLater, err
	}
	bad := missingOrBadBlocks(pieces, health)
	if len(bad) == 0 {
		return rep.dismiss(s), nil
	}

	rep.reportBadReplica(s, pieces, bad, health)
	if len(health.Live) == 0 && rep.isRebuildUseless(ctx, pieces[0].Extent) {
		rep.noteUnreadable(s, pieces[0].Extent, bad, nil, nil)
		return rep.retireReplica(ctx, v, s, pieces) // reads nothing unless another peer has space
	}

	fetched, lostBlocks, err := rep.fetchBlocks(ctx, pieces, bad)
	rep.noteUnreadable(s, pieces[0].Extent, bad, lostBlocks, bad.Minus(fetched.blocks).Minus(lostBlocks))
	if err != nil && len(fetched.blocks) == 0 {
		return outcomeRetryLater, err
	}

	if len(fetched.blocks) > 0 {
		mendErr := rep.Store.Mend(ctx, fetched.repairPatch(s, pieces, health))

		// The store is full or read-only. Retire the replica, but only if other peers have every block.
		switch fault.KindOf(mendErr) {
		case fault.NoSpace, fault.ReadOnly:
			if mendErr != nil && len(lostBlocks) == 0 && err == nil {
				rep.noteStoreFull()
				return rep.retireReplica(ctx, v, s, pieces)
			}
		}
		if mendErr != nil {
			return outcomeRetryLater, mendErr
		}
		if err := rep.deleteFreedBlocks(ctx, s, fetched.blocks); err != nil {
			return outcomeRetryLater, err
		}
	}

	switch {
	case err != nil:
		return outcomeRetryLater, err
	case len(lostBlocks) > 0:
		rep.reportDamage(s, pieces, lostBlocks)
		return outcomeDamaged, rep.replaceDamagedSnapshot(ctx, v, s, pieces)
	}
	rep.emitEvent(s, Healed, pieces, bad)
	return outcomeHealed, nil
}

// isPendingInLog reports whether the suspect is a logged extent that this peer has not confirmed yet.
func (rep *LocalReplicaRepairer) isPendingInLog(v *meta.StateView, s *suspectExtent) (bool, error) {
	rep.viewMu.Lock()
	defer rep.viewMu.Unlock()
	return v.AwaitsPeer(s.id, rep.Self)
}

// mayBePartial reports whether the known pieces of a completely lost replica may be incomplete, because another file
// has an unshared part of it. An unencrypted extent is healed only up to its last known piece, and cannot be extended
// later.
func (rep *LocalReplicaRepairer) mayBePartial(
	v *meta.StateView, s *suspectExtent, health blockstore.ExtentHealth, piece meta.InodeExtentPair,
) (bool, error) {
	if l := piece.Extent.Location; health.Noted || s.foundByWalk || l.IsSealed() || l.IsStriped() {
		return false, nil
	}
	rep.viewMu.Lock()
	defer rep.viewMu.Unlock()
	return isShared(v, piece)
}

// isShared reports whether any block of the piece is shared between files.
func isShared(v *meta.StateView, piece meta.InodeExtentPair) (bool, error) {
	shared, err := v.Shared(piece.Extent.Span.Extent)
	return slices.ContainsFunc(shared, func(holder meta.PeerBlocks) bool {
		return len(holder.Blocks.Intersect(blocksOf(piece.Extent))) > 0
	}), err
}

// dismiss clears the damage record of a suspect that has no bad blocks left, for example because they were overwritten.
func (rep *LocalReplicaRepairer) dismiss(s *suspectExtent) healOutcome {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	s.damageEvents = nil
	return outcomeDismissed
}

// expectedPieces returns the pieces of the extent that this peer should store. The first ownCount belong to the
// suspect's file, and the rest to other files that share the extent.
func (rep *LocalReplicaRepairer) expectedPieces(
	v *meta.StateView, s *suspectExtent, health blockstore.ExtentHealth,
) (all []meta.InodeExtentPair, ownCount int, err error) {
	rep.viewMu.Lock() // concurrent calls share v
	defer rep.viewMu.Unlock()
	list, err := rep.ownPieces(v, s)
	if err != nil {
		return nil, 0, err
	}
	shared, err := v.Shared(s.id)
	return append(list, rep.sharedPieces(s, health, shared, list)...), len(list), err
}

// sharedPieces returns the pieces that this peer should store only for other files, given the suspect's own pieces.
// Those files are unknown, so the pieces carry the offset at which the extent was first written.
func (rep *LocalReplicaRepairer) sharedPieces(
	s *suspectExtent, health blockstore.ExtentHealth, shared []meta.PeerBlocks, own []meta.InodeExtentPair,
) (
	pieces []meta.InodeExtentPair,
) {
	var wanted blockset.Set
	for _, holder := range shared {
		if holder.Peer == rep.Self {
			wanted = holder.Blocks
		}
	}
	for _, piece := range own {
		wanted = wanted.Minus(blocksOf(piece.Extent))
	}

	location := placement.ExtentLocation{Data: 1}
	switch {
	case health.Noted && health.Key != 0:
		location.Key = health.Key
		location.Blocks = health.Blocks
	case len(own) > 0:
		location.Key = own[0].Extent.Location.Key
		location.Blocks = own[0].Extent.Location.Blocks
	}

	ino := s.ino
	if health.Noted && meta.Ino(health.Note.Ino) == meta.InPack {
		ino = meta.InPack
	}

	for _, r := range splitByHolders(wanted, shared) {
		span := blockstore.Span{Extent: s.id, First: r.First, Count: r.End - r.First}
		e := extent.Extent{Off: int64(r.First) * blockstore.Size, Span: span, Location: location}
		if health.Noted {
			e.Off += health.Note.Off &^ blockstore.FlagScattered
		}
		for _, holder := range shared {
			if holder.Blocks.Overlaps(r) {
				e.Location.Peers = append(e.Location.Peers, holder.Peer)
			}
		}
		pieces = append(pieces, meta.InodeExtentPair{Ino: ino, Extent: e})
	}
	return pieces
}

// splitByHolders splits blocks into runs that each peer holds either fully or not at all, so that a single peer can
// serve each run. This matters for packs, whose files can have replicas on different peers.
func splitByHolders(blocks blockset.Set, shared []meta.PeerBlocks) []blockset.Run {
	list := []blockset.Run(blocks)
	for _, holder := range shared {
		var finer []blockset.Run
		for _, r := range list {
			whole := blockset.Set{r}
			finer = append(append(finer, whole.Intersect(holder.Blocks)...), whole.Minus(holder.Blocks)...)
		}
		list = finer
	}
	return list
}

// ownPieces returns the pieces of the suspect's file that are assigned to this peer. locatePieces must have run on v.
func (rep *LocalReplicaRepairer) ownPieces(
	v *meta.StateView, s *suspectExtent,
) ([]meta.InodeExtentPair, error) {
	shard, isShard, err := v.Stripe(s.id)
	if err != nil {
		return nil, err
	}
	if isShard { // a shard is always needed whole, to rebuild the others
		if e, has := shard.ShardOn(placement.ShardNumber(s.id), rep.Self); has {
			return []meta.InodeExtentPair{{Ino: meta.Striped, Extent: e}}, nil
		}
		return nil, nil
	}
	if s.ino == meta.Striped {
		return nil, nil
	}
	return slices.DeleteFunc(slices.Clone(s.filePieces), func(piece meta.InodeExtentPair) bool {
		return !rep.isHolderOf(piece)
	}), nil
}

// coveredBlocks returns the number of distinct blocks in pieces of one extent.
func coveredBlocks(list []meta.InodeExtentPair) uint32 {
	var all blockset.Set
	for _, piece := range list {
		all = all.Union(blocksOf(piece.Extent))
	}
	return all.Len()
}

// missingOrBadBlocks returns the blocks of pieces that health does not show as intact.
func missingOrBadBlocks(pieces []meta.InodeExtentPair, health blockstore.ExtentHealth) (bad blockset.Set) {
	good := health.Live.Minus(health.Bad)
	for _, piece := range pieces {
		bad = bad.Union(blocksOf(piece.Extent).Minus(good))
	}
	return bad
}

func blocksOf(e extent.Extent) blockset.Set { return blockset.Of(e.Span.First, e.Span.Count) }

// blocksToFetch returns the blocks of e that are in bad. For an encrypted extent it rounds out to whole runs, which are
// the unit of encryption.
func blocksToFetch(bad blockset.Set, e extent.Extent) blockset.Set {
	bad = bad.Intersect(blocksOf(e))
	if l := e.Location; l.IsSealed() {
		return bad.RoundOut(blockstore.RunBlocks, l.Blocks)
	}
	return bad
}

// fetchedBlocks holds blocks read from other replicas.
type fetchedBlocks struct {
	blocks blockset.Set
	runs   map[uint32][]byte // data by first block; the runs are disjoint
}

func (f *fetchedBlocks) add(r blockset.Run, b []byte) {
	if f.runs == nil {
		f.runs = map[uint32][]byte{}
	}
	f.runs[r.First] = b
	f.blocks = f.blocks.Add(r)
}

// repairPatch returns the patch that writes the fetched blocks to the local store.
func (f *fetchedBlocks) repairPatch(
	s *suspectExtent, pieces []meta.InodeExtentPair, health blockstore.ExtentHealth,
) blockstore.RepairPatch {
	l := pieces[0].Extent.Location
	p := blockstore.RepairPatch{ID: s.id, Blocks: health.Blocks, Set: f.blocks, Key: l.Key}
	p.Note = blockstore.ExtentOwner{
		Ino: uint64(s.ino),
		Off: pieces[0].Extent.Off - int64(pieces[0].Extent.Span.First)*blockstore.Size,
	}

	for _, piece := range pieces {
		if health.Blocks == 0 {
			p.Blocks = max(p.Blocks, l.Blocks, piece.Extent.Span.First+piece.Extent.Span.Count)
		}
	}

	for _, first := range slices.Sorted(maps.Keys(f.runs)) {
		p.Data = append(p.Data, f.runs[first]...)
	}
	p.Sums = blockstore.SumsOf(p.Data, p.Set.Len(), l.IsSealed())
	return p
}

// fetchBlocks reads the bad blocks from other replicas. lostBlocks have no intact replica. err is set if other blocks
// could not be read for a reason that may be temporary.
func (rep *LocalReplicaRepairer) fetchBlocks(
	ctx context.Context, pieces []meta.InodeExtentPair, bad blockset.Set,
) (fetched fetchedBlocks, lostBlocks blockset.Set, err error) {
	for _, piece := range pieces {
		l := rep.withoutSelf(piece.Extent.Location)
		for _, r := range blocksToFetch(bad, piece.Extent).Minus(fetched.blocks).Minus(lostBlocks) {
			if len(l.Peers) == 0 {
				lostBlocks = lostBlocks.Add(r)
				continue
			}
			lost, fetchErr := rep.fetchAroundGaps(ctx, piece.Extent, l, r, &fetched)
			lostBlocks = lostBlocks.Union(lost)
			if fetchErr != nil {
				err = fetchErr
			}
		}
	}
	return fetched, lostBlocks, err
}

// withoutSelf returns l without this peer: the other replicas, or the shards from which this peer's shard can be
// rebuilt.
func (rep *LocalReplicaRepairer) withoutSelf(l placement.ExtentLocation) placement.ExtentLocation {
	return withoutPeers(l, func(id cluster.PeerID) bool { return id == rep.Self })
}

// withoutPeers returns l without the excluded peers. In a stripe they become zero IDs, to keep the shard numbers.
func withoutPeers(l placement.ExtentLocation, exclude func(cluster.PeerID) bool) placement.ExtentLocation {
	if l.IsStriped() {
		l.Peers = slices.Clone(l.Peers)
		l.Far = slices.DeleteFunc(slices.Clone(l.Far), exclude)
		for i := range l.Peers {
			if exclude(l.Peers[i]) {
				l.Peers[i] = cluster.PeerID{}
			}
		}
		return l
	}
	l.Peers = slices.DeleteFunc(slices.Clone(l.Peers), exclude)
	return l
}

// fetchRun reads a run of raw blocks from source into fetched, and returns the blocks that are lost. It bisects the run
// around corrupt blocks.
//
// An encrypted extent cannot be split below blockstore.RunBlocks. If source cannot supply such a unit, fetchRun tries
// allReplicas, because the local replica may have the blocks that the others lack.
func fetchRun(
	ctx context.Context, read func(context.Context, blockstore.Span, placement.ExtentLocation, []byte) error,
	id blockstore.ID, source, allReplicas placement.ExtentLocation, r blockset.Run, fetched *fetchedBlocks,
) (lostBlocks blockset.Set, err error) {
	s := blockstore.Span{Extent: id, First: r.First, Count: r.End - r.First}
	b := make([]byte, blockstore.BytesOf(s.Count, source.IsSealed()))
	err = read(ctx, s, source, b)
	unit := uint32(1)
	if source.IsSealed() {
		unit = blockstore.RunBlocks
		if s.Count <= unit && errors.Is(err, fault.Corrupt) {
			err = read(ctx, s, allReplicas, b)
		}
	}

	switch {
	case err == nil:
		fetched.add(r, b)
		return nil, nil
	case fault.KindOf(err) != fault.Damaged:
		return nil, err
	case s.Count <= unit || !errors.Is(err, fault.Corrupt): // no holder has all of it
		return blockset.Of(s.First, s.Count), nil
	}

	middle := r.First + (s.Count/2+unit-1)/unit*unit
	left, err := fetchRun(ctx, read, id, source, allReplicas, blockset.Run{First: r.First, End: middle}, fetched)
	right, rightErr := fetchRun(ctx, read, id, source, allReplicas, blockset.Run{First: middle, End: r.End}, fetched)
	if err == nil {
		err = rightErr
	}
	return left.Union(right), err
}

// deleteFreedBlocks deletes the healed blocks that were freed while healing was in progress. They would otherwise leak,
// because their regular deletion may already have run.
func (rep *LocalReplicaRepairer) deleteFreedBlocks(ctx context.Context, s *suspectExtent, set blockset.Set) error {
	v, err := rep.LatestView(ctx)
	if err != nil {
		return err
	}
	defer v.Close()

	for _, search := range []func() ([]meta.InodeExtentPair, error){
		func() ([]meta.InodeExtentPair, error) { return refreshPieces(v, s.filePieces) },
		// Search the whole file before deleting anything.
		func() ([]meta.InodeExtentPair, error) { return v.Pieces(s.id, s.ino, 0, meta.SizeMax) },
	} {
		s.filePieces, err = search()
		if err != nil {
			return err
		}
		pieces, _, err := rep.expectedPieces(v, s, blockstore.ExtentHealth{})
		for _, piece := range pieces {
			set = set.Minus(blocksOf(piece.Extent))
		}
		if err != nil || len(set) == 0 {
			return err
		}
	}

	var freed []blockstore.Span
	for _, r := range set {
		freed = append(freed, blockstore.Span{Extent: s.id, First: r.First, Count: r.End - r.First})
	}
	return rep.Store.Delete(ctx, freed...)
}

// retireReplica removes this peer as a holder of the extent in all files, after reading every block from other peers. A
// shard is moved to another peer instead.
func (rep *LocalReplicaRepairer) retireReplica(
	ctx context.Context, v *meta.StateView, s *suspectExtent, pieces []meta.InodeExtentPair,
) (healOutcome, error) {
	if pieces[0].Extent.Location.HasFarCopy(s.id, rep.Self) {
		return outcomeRetryLater, fault.New("heal", fault.NoSpace, "no other peer can take the off-site copy of %v",
			s.id)
	}

	if pieces[0].Extent.Location.IsStriped() {
		if err := rep.MoveShard(ctx, pieces[0].Extent); err != nil {
			return outcomeRetryLater, err // readers rebuild the shard meanwhile
		}
		rep.emitEvent(s, Retired, pieces, missingOrBadBlocks(pieces, blockstore.ExtentHealth{}))
		return outcomeRetired, nil
	}

	allPieces, err := rep.allPieces(v, s.id, pieces)
	if err != nil {
		return outcomeRetryLater, err
	}

	for _, piece := range allPieces {
		l := rep.withoutSelf(piece.Extent.Location)
		span := l.StoredSpan(piece.Extent.Span)
		if err := rep.Read(ctx, span, l, make([]byte, blockstore.BytesOf(span.Count, l.IsSealed()))); err != nil {
			return outcomeRetryLater, err
		}
		if err := withdrawHolder(ctx, rep.Propose, rep.Self, piece); err != nil {
			return outcomeRetryLater, err
		}
	}

	rep.emitEvent(s, Retired, pieces, missingOrBadBlocks(pieces, blockstore.ExtentHealth{}))
	return outcomeRetired, nil
}

// allPieces extends pieces, which belong to one file, to this peer's pieces of the extent in all files.
func (rep *LocalReplicaRepairer) allPieces(
	v *meta.StateView, id blockstore.ID, pieces []meta.InodeExtentPair,
) ([]meta.InodeExtentPair, error) {
	rep.viewMu.Lock()
	defer rep.viewMu.Unlock()
	if shared, err := v.Shared(id); err != nil || len(shared) == 0 {
		return pieces, err
	}
	return rep.piecesInAllMaps(v, id)
}

// piecesInAllMaps scans all maps for this peer's pieces of an extent.
func (rep *LocalReplicaRepairer) piecesInAllMaps(
	v *meta.StateView, id blockstore.ID,
) (list []meta.InodeExtentPair, err error) {
	var pos meta.ExtentScanCursor
	for done := false; !done; {
		var found []meta.InodeExtentPair
		if found, pos, done, err = v.Replicas(rep.Self, pos, WalkStep); err != nil {
			return nil, err
		}
		for _, piece := range found {
			if piece.Extent.Span.Extent == id {
				list = append(list, piece)
			}
		}
	}
	return list, nil
}
