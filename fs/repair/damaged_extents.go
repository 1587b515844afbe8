package repair

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// An extent with a block that is bad on all holders cannot be copied in the normal way. That would block draining its
// peers, and leave its intact blocks under-replicated. The receiver therefore stores the readable blocks, and reports
// the rest as damaged, as the other holders do.

// mayBeDataLoss reports whether err, from copying e, may mean that some of its blocks are lost.
func (rp *Repairer) mayBeDataLoss(e extent.Extent, err error) bool {
	switch {
	case errors.Is(err, fault.Damaged), errors.Is(err, fault.Corrupt):
		return true
	case errors.Is(err, fault.NotExist):
		_, peers := withoutRemoved(e, rp.opts.Members())
		return len(peers) < len(e.Location.Peers)
	}
	return false
}

// withoutRemoved returns e without its removed peers, and the peers that remain. A read treats a removed peer as merely
// offline, and so would never conclude that a block is lost.
func withoutRemoved(e extent.Extent, members cluster.View) (extent.Extent, []cluster.PeerID) {
	e.Location = withoutPeers(e.Location, func(id cluster.PeerID) bool { return members.Find(id) == nil })
	return e, slices.DeleteFunc(slices.Clone(e.Location.Peers), cluster.PeerID.IsZero)
}

// copyReadableBlocks asks a peer to store the readable blocks of p. It fails if the other blocks might only be
// temporarily unreachable.
func (rp *Repairer) copyReadableBlocks(ctx context.Context, p *CopyPlan, to cluster.PeerID) error {
	e, peers := withoutRemoved(p.Extent, rp.opts.Members())
	hasHolder := slices.ContainsFunc(e.Holders(), func(id cluster.PeerID) bool { return !id.IsZero() })
	if !hasHolder && len(peers) < max(1, int(e.Location.Data)) {
		return fault.New("raise", fault.Damaged, "no member holds %v", e.Span.Extent)
	}
	if err := rp.opts.DropCheck.checkAllDisks(ctx, peers); err != nil {
		return err
	}
	return rp.opts.DropCheck.Stores.Adopt(ctx, to, meta.InodeExtentPair{Ino: p.Ino, Extent: p.Extent})
}

// restoreDamagedPiece adds one replica of the readable blocks of a damaged piece.
func (rp *Repairer) restoreDamagedPiece(ctx context.Context, p *CopyPlan) error {
	v, err := rp.opts.View()
	if err != nil {
		return err
	}
	file, err := v.Stat(p.Ino)
	v.Close()
	if err != nil {
		return err
	}

	holders := p.Extent.Location.Peers
	picked, _, err := rp.opts.PolicyFor(file.Layout, holders).Pick(rp.targetMembers(p), 1, p.Extent.Span.Count,
		slices.Concat(holders, p.PendingDeleters, p.unhelpfulPeers))
	if !p.offsiteTarget.IsZero() {
		picked = []cluster.PeerID{p.offsiteTarget}
		err = nil
	}

	if err == nil {
		err = rp.copyReadableBlocks(ctx, p, picked[0])
	}
	if err == nil {
		p.NewHolders = picked
		p.copiedReadableOnly = true
		rp.addHoldersToRecord(p)
	}
	return err
}

// Adopt fetches the readable blocks of a damaged piece from its holders, and stores and syncs them. It fails if a
// holder does not respond.
func (rep *LocalReplicaRepairer) Adopt(ctx context.Context, piece meta.InodeExtentPair) error {
	s := &suspectExtent{id: piece.Extent.Span.Extent, ino: piece.Ino}
	pieces := []meta.InodeExtentPair{piece}
	health, err := rep.Store.Examine(ctx, s.id)
	if err != nil {
		return err
	}
	if l := piece.Extent.Location; health.Blocks == 0 && !l.IsSealed() && !l.IsStriped() {
		health.Blocks = blockstore.MaxBlocks // the length is unknown, so leave space for later pieces
	}

	fetched, _, err := rep.fetchBlocks(ctx, pieces, missingOrBadBlocks(pieces, health))
	if err == nil && len(fetched.blocks) > 0 {
		err = rep.Store.Mend(ctx, fetched.repairPatch(s, pieces, health))
	}
	if err != nil {
		return err
	}
	return rep.Store.Sync(ctx)
}

// splitAtGaps splits an unreadable run at the boundaries of the gaps in each holder's copy, because a store fails a
// whole read if one block is missing. Bisecting instead would take thousands of reads for each extent that is
// completely lost.
func (rep *LocalReplicaRepairer) splitAtGaps(
	ctx context.Context, e extent.Extent, l placement.ExtentLocation, r blockset.Run,
) []blockset.Run {
	whole := blockset.Set{r}
	if r.End-r.First == 1 || (l.IsSealed() && r.End-r.First <= blockstore.RunBlocks) {
		return whole
	}

	var gaps []meta.PeerBlocks
	for i, p := range l.Peers {
		if p.IsZero() {
			continue
		}
		id := e.Span.Extent
		if l.IsStriped() {
			id = placement.ShardOf(id, i)
		}
		if good, err := rep.IntactBlocks(ctx, p, id); err == nil { // on error, the next attempt asks again
			gaps = append(gaps, meta.PeerBlocks{Peer: p, Blocks: blocksToFetch(whole.Minus(good), e)})
		}
	}
	return splitByHolders(whole, gaps)
}

// fetchAroundGaps is like fetchRun, but also recovers blocks from replicas that have gaps.
func (rep *LocalReplicaRepairer) fetchAroundGaps(
	ctx context.Context, e extent.Extent, l placement.ExtentLocation, r blockset.Run, fetched *fetchedBlocks,
) (blockset.Set, error) {
	lostBlocks, err := fetchRun(ctx, rep.Read, e.Span.Extent, l, e.Location, r, fetched)
	for _, run := range slices.Clone(lostBlocks) {
		parts := rep.splitAtGaps(ctx, e, l, run)
		if len(parts) == 1 {
			continue
		}
		for _, part := range parts {
			stillLost, fetchErr := fetchRun(ctx, rep.Read, e.Span.Extent, l, e.Location, part, fetched)
			lostBlocks = lostBlocks.Minus(blockset.Set{part}).Union(stillLost)
			err = cmp.Or(err, fetchErr)
		}
	}
	return lostBlocks, err
}

// readSurvivingBlocks reads the recoverable blocks of a striped piece into data, and returns the lost ones. It fails
// until their loss is confirmed.
func (d *ReplicaDropSafetyCheck) readSurvivingBlocks(
	ctx context.Context, e extent.Extent, data []byte,
) (lost blockset.Set, err error) {
	e, peers := withoutRemoved(e, d.Members())
	peers = append(peers, e.Location.Far...)
	if err = d.checkAllDisks(ctx, peers); err == nil {
		lost, err = d.readAroundDamage(ctx, e, data)
	}

	// Check again: a disk that went offline during the read would make its blocks look lost.
	if err == nil {
		err = d.checkAllDisks(ctx, peers)
	}

	if seemsLost := err == nil && len(lost) > 0; !d.confirmLoss(e.Span, lost, seemsLost) && seemsLost {
		err = fault.New("raise", fault.Busy, "%d blocks of %v seem lost, and will be read again", lost.Len(),
			e.Span.Extent)
	}
	return lost, err
}

// readAroundDamage reads e into data, bisecting around damage, and returns the unreadable blocks. Unlike fetchRun, it
// bisects for missing blocks as well as corrupt ones, because a shard may itself be a partial copy.
func (d *ReplicaDropSafetyCheck) readAroundDamage(
	ctx context.Context, e extent.Extent, data []byte,
) (blockset.Set, error) {
	if err := d.Pool.Read(ctx, e.Span, e.Location, data); err == nil || fault.KindOf(err) != fault.Damaged {
		return nil, err
	}
	if e.Span.Count == 1 {
		return blocksOf(e), nil
	}

	half := int64(e.Span.Count/2) * blockstore.Size
	left, _ := e.Clip(e.Off, e.Off+half)
	right, _ := e.Clip(e.Off+half, e.End())
	lost, err := d.readAroundDamage(ctx, left, data[:half])
	if err != nil {
		return nil, err
	}
	more, err := d.readAroundDamage(ctx, right, data[half:])
	return lost.Union(more), err
}

// partOf returns the part of e that covers the block run r.
func partOf(e extent.Extent, r blockset.Run) extent.Extent {
	start := e.Off - int64(e.Span.First)*blockstore.Size
	part, _ := e.Clip(start+int64(r.First)*blockstore.Size, start+int64(r.End)*blockstore.Size)
	return part
}

// lostExtentPlaceholder returns a record for the range of e with a new extent ID that no store has. Reads of the range
// then fail instead of returning zeros, and the peers report it as damaged.
func lostExtentPlaceholder(e extent.Extent, peers []cluster.PeerID) extent.Extent {
	rand.Read(e.Span.Extent[6:]) // keep the ID's timestamp prefix
	e.Span.First = 0
	e.Location = placement.ExtentLocation{Data: 1, Peers: peers, Key: e.Location.Key}
	if e.Location.IsSealed() {
		e.Location.Blocks = e.Span.Count
	}
	return e
}
