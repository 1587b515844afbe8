package meta

import (
	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// MakeStripe creates a new stripe, whose shards are already on the disks of its peers. Files then name its blocks
// instead of their current ones. If a piece has changed in its file, or the file is delegated, the piece stays as it
// is, and its place in the stripe is never used. There may be at most PackMax pieces.
//
// Errors: fault.Conflict if less than half of the stripe would be live. Stale if a peer is no member any more. Exist if
// the stripe was proposed before; then its shards must not be deleted.
type MakeStripe struct {
	Stripe Stripe // without Live
	Pieces []PackedPiece
}

// PackedPiece is a piece of a file and its place in a new stripe or pack. The places in a list must be ascending.
// Pieces with the same span may have the same place.
type PackedPiece struct {
	Ino  Ino
	Off  int64
	Span blockstore.Span
	Tail uint16
	At   uint32 // the place: the number of its first block, counted over all data shards
}

// PackMax is the most pieces in one MakeStripe. It is part of the format.
const PackMax = DropMax

func (MakeStripe) kind() *opDescriptor { return makeStripeOp }

var makeStripeOp = registerOp(opSpec[MakeStripe]{
	number:   26,
	name:     "make a stripe",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *MakeStripe) {
		wire.Fixed(f, o.Stripe.ID[:])
		o.Stripe.fields(f)
		packedFields(f, &o.Pieces)
	},
	apply: withoutResult((*opApplier).makeStripe),
})

func packedFields(f *wire.FieldCodec, pieces *[]PackedPiece) {
	wire.List(f, pieces, PackMax, func(p *PackedPiece) {
		wire.Uints(f, &p.Ino)
		wire.Ints(f, &p.Off)
		spanField(f, &p.Span)
		wire.AsUint(f, &p.Tail)
		wire.Uint32s(f, &p.At)
	})
}

func (a *opApplier) makeStripe(op MakeStripe) error {
	s := &loadedStripe{Stripe: op.Stripe}
	s.Live = 0
	s.Far = nil
	if err := s.check(); err != nil {
		return err
	}
	if err := checkPackedPieces(op.Pieces, uint64(s.Data)*uint64(s.Blocks)); err != nil {
		return err
	}

	for _, p := range s.Peers {
		if err := a.checkMember(p); err != nil {
			return err
		}
	}

	// Only an earlier proposal of this op can have made the stripe.
	if old, err := a.loadStripe(s.ID); err != nil {
		return err
	} else if old != nil {
		return fault.New("pack", fault.Exist, "the stripe %v", s.ID)
	}

	a.cacheStripe(s)
	uncoveredFarPeers, err := a.farPeersWithoutCopy(op.Stripe)
	if err != nil {
		return err
	}
	for _, p := range op.Pieces {
		if err := a.movePieceToStripe(s, p, uncoveredFarPeers); err != nil {
			return err
		}
	}

	// Changed pieces were skipped, so only the reference counts tell how much is live.
	for i := range int(s.Data) {
		for _, h := range a.sharedRefCounts[placement.ShardOf(s.ID, i)] {
			s.Live += h.counts.blocks().Len()
		}
	}
	if s.Sparse() {
		return fault.New("pack", fault.Conflict, "most of the %d pieces have changed", len(op.Pieces))
	}

	for i := range s.Peers {
		a.change.Added = append(a.change.Added, InodeExtentPair{Striped, s.Shard(i)})
	}
	for _, id := range op.Stripe.Far {
		if err := a.addFarShards(s, id); err != nil {
			return err
		}
	}
	return nil
}

// checkPackedPieces returns fault.Invalid unless there are 1 to PackMax valid pieces, whose places ascend, overlap only
// for equal spans, and end within room blocks.
func checkPackedPieces(pieces []PackedPiece, room uint64) error {
	end := uint64(0)
	for i, p := range pieces {
		m := extent.Map{{Off: p.Off, Span: p.Span, Tail: p.Tail}}

		// Records that share their blocks may also share their place.
		sharesPlace := i > 0 && pieces[i-1].At == p.At && pieces[i-1].Span == p.Span
		if m.Check() != nil || (uint64(p.At) < end && !sharesPlace) {
			return fault.New("pack", fault.Invalid, "piece %d of %v", i, p.Span.Extent)
		}
		end = uint64(p.At) + uint64(p.Span.Count)
	}
	if len(pieces) == 0 || len(pieces) > PackMax || end > room {
		return fault.New("pack", fault.Invalid, "%d pieces that end at %d", len(pieces), end)
	}
	return nil
}

// loadUnchangedPiece returns the file and the record of a piece that may move to a stripe or a pack. The file is nil if
// the piece must stay: it has changed since the proposer read it, it is far-only, or its file is delegated or has
// unsynced commits, and so may be about to change.
func (a *opApplier) loadUnchangedPiece(p PackedPiece) (*loadedInode, extentRecord, error) {
	n, err := a.loadInode(p.Ino)
	if err != nil || n == nil || n.Type != File || n.DelegatedTo != 0 {
		return nil, extentRecord{}, err
	}
	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return nil, extentRecord{}, err
	}

	old := extent.Extent{Off: p.Off, Span: p.Span, Tail: p.Tail}
	rec, ok, err := a.loadRecord(n.Ino, old.End())
	if err != nil || !ok || rec.Off != p.Off || rec.Span != p.Span || rec.Tail != p.Tail || truncations.isDoomed(rec) ||
		rec.isFarOnly() {
		return nil, rec, err
	}

	if unsynced, err := isUnsynced(a.tx, n.Ino); err != nil || unsynced {
		return nil, rec, err // a later walk finds the file again
	}
	return n, rec, nil
}

// movePieceToStripe points one piece of a file at its place in s, and frees its old blocks. It skips a piece that
// loadUnchangedPiece refuses, or that a peer in uncoveredFarPeers has.
func (a *opApplier) movePieceToStripe(s *loadedStripe, p PackedPiece, uncoveredFarPeers []cluster.PeerID) error {
	n, rec, err := a.loadUnchangedPiece(p)
	if err != nil || n == nil {
		return err
	}

	// A far peer that has the piece, and gets no copy of the stripe, would lose its bytes.
	if have, err := a.wholeCopies(rec); err != nil || len(withoutPeers(have, uncoveredFarPeers)) < len(have) {
		return err
	}

	if err := a.dropRecord(n, rec); err != nil {
		return err
	}
	if err := a.freeBlocks(rec.toFreedSpan()); err != nil {
		return err
	}

	next := extentRecord{
		truncGen:  rec.truncGen,
		bornAfter: rec.bornAfter,
		goal:      placement.RedundancyGoal{Copies: n.Layout.Replicas()},
		shared:    true,
	}
	next.Location = placement.ExtentLocation{Data: s.Data, Parity: s.Parity}

	// A piece that crosses the end of a shard needs one record for each shard.
	off := rec.Off
	at := p.At
	for left := rec.Span.Count; left > 0; {
		first := at % s.Blocks
		count := min(left, s.Blocks-first)
		next.Extent.Off = off
		next.Span = blockstore.Span{Extent: placement.ShardOf(s.ID, int(at/s.Blocks)), First: first, Count: count}
		left -= count
		if left == 0 {
			next.Tail = rec.Tail
		}

		if err := a.addRefs(next.Span, next.holders()); err != nil {
			return err
		}
		if err := a.addRecord(n, next); err != nil {
			return err
		}
		off = next.End()
		at += count
	}
	return nil
}
