package rewrite

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Each small file is first written as a separate extent. Convert later packs files whose replicas are on the same peers
// into one extent on those peers. The pack is synced and read back before an op switches the files to it, and only that
// op frees the old extents.
const (
	packPiecesMin   = 16   // minimum size of a pack, except on request or when repacking a sparse one
	pendingPacksMax = 1024 // packs being filled at a time, one for each set of peers
)

// pendingPack collects the pieces for one pack.
type pendingPack struct {
	peers          []cluster.PeerID
	pieces         []meta.ExtentNeedingRelayout
	distinctPieces int // pieces with different blocks
	blocks         uint32
	fromSparsePack bool // some pieces come from a sparse pack
}

// peersKey returns a map key for a set of peers that does not depend on their order.
func peersKey(peers []cluster.PeerID) string {
	var key []byte
	byID := func(a, b cluster.PeerID) int { return bytes.Compare(a[:], b[:]) }
	for _, p := range slices.SortedFunc(slices.Values(peers), byID) {
		key = append(key, p[:]...)
	}
	return string(key)
}

// collectSmallPieces adds the small pieces of a scan result to pending packs, and writes the packs that are full.
func (c *conversionRun) collectSmallPieces(ctx context.Context, found meta.RelayoutScanResult) error {
	c.result.MayPackLater = c.result.MayPackLater || found.YoungSmall
	checker := placement.RedundancyCheckerFor(c.repairOpts.Members())
	for _, s := range found.Small {
		peers := s.Extent.Location.Peers
		if len(peers) != checker.TargetCopies(s.Layout)+len(checker.FarMembersFor(s.Layout.Goal())) {
			continue // repair is about to add or drop a replica
		}

		list := []meta.ExtentNeedingRelayout{s.ExtentNeedingRelayout}
		key := peersKey(peers)
		if s.Names > 1 {
			list = c.collectSharers(s.ExtentNeedingRelayout)
		}
		isOnOtherPeers := func(p meta.ExtentNeedingRelayout) bool { return peersKey(p.Extent.Location.Peers) != key }
		if list == nil || slices.ContainsFunc(list, isOnOtherPeers) {
			continue
		}

		pack, err := c.pendingPackFor(ctx, key, len(list))
		if err != nil {
			return err
		}
		pack.peers = peers
		pack.pieces = append(pack.pieces, list...)
		pack.fromSparsePack = pack.fromSparsePack || s.Sparse
		pack.distinctPieces++
		pack.blocks += s.Extent.Span.Count
	}
	return nil
}

// pendingPackFor returns the pending pack for a peersKey, with space for the given number of pieces that share their
// blocks. If the current pack is full, it is written and replaced.
func (c *conversionRun) pendingPackFor(ctx context.Context, key string, pieces int) (pack *pendingPack, err error) {
	pack = c.packs[key]
	switch {
	case pack == nil && len(c.packs) == pendingPacksMax:
		err = c.packRemainder(ctx)
	case pack == nil:
	case pack.distinctPieces == meta.PackPlaces || len(pack.pieces)+pieces > meta.PackMax:
		err = c.packSmall(ctx, pack)
	default:
		return pack, nil
	}

	if c.packs == nil {
		c.packs = map[string]*pendingPack{}
	}
	c.packs[key] = &pendingPack{}
	return c.packs[key], err
}

// packRemainder writes or discards all pending packs.
func (c *conversionRun) packRemainder(ctx context.Context) error {
	for key, pack := range c.packs {
		delete(c.packs, key)
		if err := c.packSmall(ctx, pack); err != nil {
			return err
		}
	}
	return nil
}

// packSmall writes a pack if it is large enough to be worthwhile. A failure is harmless, because unpacked files also
// match their layouts, so packSmall returns an error only if ctx has ended.
func (c *conversionRun) packSmall(ctx context.Context, pack *pendingPack) error {
	if !pack.fromSparsePack &&
		(pack.distinctPieces < 2 || (pack.distinctPieces < packPiecesMin && c.opts.Files == nil)) {
		return nil
	}
	if err := c.rate.Wait(ctx, int64(pack.blocks)*blockstore.Size); err != nil {
		return err
	}

	began := time.Now()
	packed, err := c.writePack(ctx, pack)
	c.result.Packed += packed
	c.result.MayPackLater = c.result.MayPackLater || packed < len(pack.pieces)
	if err != nil && ctx.Err() == nil {
		c.repairOpts.Log.Debug("small files are not packed yet", "pieces", len(pack.pieces), "err", err)
	}
	return c.yieldToForeground(ctx, began)
}

// writePack writes and commits one pack, and returns the number of pieces that were moved into it.
func (rw *Rewriter) writePack(ctx context.Context, pack *pendingPack) (int, error) {
	if err := rw.checkFreeSpace(pack.peers, pack.blocks); err != nil {
		return 0, err
	}
	if err := rw.recallAll(ctx, pack.pieces); err != nil {
		return 0, err
	}

	data := make([]byte, int64(pack.blocks)*blockstore.Size)
	pieces := rw.readPieces(ctx, pack.pieces, data)
	if len(pieces) == 0 {
		return 0, fault.New("pack", fault.Unreachable, "none of %d pieces can be read", len(pack.pieces))
	}

	owner := blockstore.ExtentOwner{
		Ino:     uint64(meta.InPack),
		Session: rw.repairer.Session(),
		Time:    time.Now().UnixNano(),
	}
	written, err := rw.writeAndVerify(ctx, data, owner, pack.peers)
	if err != nil {
		return 0, err
	}

	r, err := rw.repairOpts.ProposeInSession(ctx, owner.Session,
		meta.PackSmallFiles{Span: written.Span, Location: written.Location, Pieces: pieces})
	if errors.Is(err, fault.Conflict) || errors.Is(err, fault.Stale) {
		// The op was rejected. After other errors its outcome is unknown, so the pack is left to the sweep.
		rw.repairOpts.Pool.DeleteLater(written.Span, pack.peers...)
	}
	switch {
	case err != nil:
		return 0, err
	case r.More:
		return rw.countPacked(written.Span.Extent, pieces)
	}
	return len(pieces), nil
}

// countPacked returns how many of the pieces are in a pack.
func (rw *Rewriter) countPacked(pack blockstore.ID, pieces []meta.PackedPiece) (n int, err error) {
	v, err := rw.repairOpts.View()
	if err != nil {
		return 0, err
	}
	defer v.Close()
	for _, p := range pieces {
		found, err := v.Pieces(pack, p.Ino, p.Off, p.Span.Bytes())
		if err != nil {
			return n, err
		}
		n += min(1, len(found))
	}
	return n, nil
}

// checkFreeSpace returns an error unless each peer is available and can store the given number of blocks without using
// its reserve.
func (rw *Rewriter) checkFreeSpace(peers []cluster.PeerID, blocks uint32) error {
	view := placement.ExcludeMaintenance(placement.WithFreeReserve(placement.TreatFarAsNear(rw.repairOpts.Members())))
	for _, id := range peers {
		var others []cluster.PeerID
		for _, p := range view.Peers {
			if p.ID != id {
				others = append(others, p.ID)
			}
		}
		if _, _, err := rw.repairOpts.PolicyFor(placement.Layout{}, nil).Pick(view, 1, blocks, others); err != nil {
			return fault.Wrap("pack on "+id.Short(), err)
		}
	}
	return nil
}

// writeAndVerify writes an extent to peers, and reads it back from each on-site peer.
func (rw *Rewriter) writeAndVerify(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, peers []cluster.PeerID,
) (pool.WrittenExtent, error) {
	far := placement.RedundancyCheckerFor(rw.repairOpts.Members()).FarAmong(placement.RedundancyGoal{}, peers)
	peers = repair.Without(peers, far)
	written, err := rw.repairOpts.Pool.WriteTo(ctx, data, owner, peers)
	if err != nil {
		return written, err
	}

	for _, id := range peers {
		if err := rw.repairOpts.Pool.Verify(ctx, written.Span, written.Location, id); err != nil {
			rw.repairOpts.Pool.DeleteLater(written.Span, peers...)
			return written, err
		}
	}

	pieces := []pool.WrittenExtent{written}
	err = rw.repairer.CopyOffsite(ctx, pieces, owner, far)
	return pieces[0], err
}

// unpack moves a packed piece by rewriting it as a separate extent, because a store accepts only whole extents. A later
// walk packs it again on its new peers.
func (rw *Rewriter) unpack(ctx context.Context, m *replicaMove) error {
	e := m.Extent
	if err := rw.repairer.Recall(ctx, m.file); err != nil {
		return err
	}
	data := make([]byte, e.Span.Bytes())
	if err := rw.repairOpts.Pool.Read(ctx, e.Span, e.Location, data); err != nil {
		return err
	}

	owner := blockstore.ExtentOwner{
		Ino:     uint64(m.Ino),
		Off:     e.Off,
		Session: rw.repairer.Session(),
		Time:    time.Now().UnixNano(),
	}
	written, err := rw.writeAndVerify(ctx, data, owner, m.newHolders())
	if err != nil {
		return err
	}
	m.Session = owner.Session
	m.NewExtents = []extent.Extent{{Off: e.Off, Span: written.Span, Location: written.Location, Tail: e.Tail}}
	return nil
}
