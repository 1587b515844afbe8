package meta

import (
	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/cluster/striping"
	"dfs/fs/extent"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A pack is a replicated extent with the blocks of several small files. The state has no record of its own for it: it
// is a shared extent (extent_refcounts.go) of which each file names another part.

const (
	SmallBlocks = 8                        // maximum blocks of a file that is packed
	PackPlaces  = 256                      // maximum pieces with different blocks in a pack
	packBlocks  = PackPlaces * SmallBlocks // maximum blocks in a pack
)

// InPack is the inode number in the blockstore.ExtentOwner of a pack, which belongs to no single file.
const InPack = ^Ino(2)

// PackSmallFiles makes files name the blocks of a new pack instead of their current ones. The pack is already on the
// disks of its peers. A piece stays as it is if it has changed, if its file is delegated, or if its replicas are on
// other peers than the pack's. So no file loses or moves a replica. The place of such a piece is freed, and Result.More
// is set.
//
// Errors: fault.Conflict if every piece stays. Exist if the pack was proposed before; then it must not be deleted.
type PackSmallFiles struct {
	Span     blockstore.Span // the whole pack
	Location placement.ExtentLocation
	Pieces   []PackedPiece
}

func (PackSmallFiles) kind() *opDescriptor { return packSmallFilesOp }

var packSmallFilesOp = registerOp(opSpec[PackSmallFiles]{
	number:   32,
	name:     "pack small files",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *PackSmallFiles) {
		spanField(f, &o.Span)
		o.Location.Fields(f)
		packedFields(f, &o.Pieces)
	},
	apply: (*opApplier).packSmallFiles,
})

func (a *opApplier) packSmallFiles(op PackSmallFiles) (r Result, err error) {
	if err := checkExtents([]extent.Extent{{Span: op.Span, Location: op.Location}}); err != nil {
		return r, err
	}
	if op.Span.First != 0 {
		return r, fault.New("pack", fault.Invalid, "%v is no whole extent", op.Span)
	}
	if err := checkPackedPieces(op.Pieces, uint64(op.Span.Count)); err != nil {
		return r, err
	}

	// Only an earlier proposal of this op can have given the pack reference counts.
	if shared, err := a.isShared(op.Span.Extent); err != nil {
		return r, err
	} else if shared {
		return r, fault.New("pack", fault.Exist, "the pack %v", op.Span.Extent)
	}

	unused := blockset.Of(0, op.Span.Count)
	for _, p := range op.Pieces {
		packed, err := a.packPiece(op, p)
		if err != nil {
			return r, err
		}
		if packed {
			unused = unused.Minus(blockset.Of(p.At, p.Span.Count))
		}
		r.More = r.More || !packed
	}

	if unused.Len() == op.Span.Count {
		return r, fault.New("pack", fault.Conflict, "all %d pieces have changed", len(op.Pieces))
	}

	// No record names the places of the skipped pieces, so nothing else would free them.
	for _, u := range unused {
		a.freeSpan(blockstore.Span{Extent: op.Span.Extent, First: u.First, Count: u.End - u.First}, op.Location.Peers)
	}
	return r, nil
}

// packPiece points one piece of a file at its place in the pack. packed is false if the piece must stay as it is.
func (a *opApplier) packPiece(op PackSmallFiles, p PackedPiece) (packed bool, err error) {
	n, rec, err := a.loadUnchangedPiece(p)
	if err != nil || n == nil {
		return false, err
	}

	holders := rec.Location.Peers

	// Packing must not move a replica, and must not turn encrypted bytes into plain ones.
	if rec.striped() || len(holders) != len(op.Location.Peers) || len(withoutPeers(holders, op.Location.Peers)) > 0 ||
		(rec.Location.IsSealed() && !op.Location.IsSealed()) {
		return false, nil
	}

	if err := a.dropRecord(n, rec); err != nil {
		return false, err
	}
	if err := a.freeBlocks(rec.toFreedSpan()); err != nil {
		return false, err
	}

	rec.Span = blockstore.Span{Extent: op.Span.Extent, First: p.At, Count: p.Span.Count}
	// The record keeps its own list of peers. They are the pack's, perhaps in another order.
	rec.Location.Key = op.Location.Key
	rec.Location.Blocks = op.Location.Blocks
	return true, a.addSharedExtent(n, rec, false)
}

// PackCandidate is a piece that would take less room in a new pack.
type PackCandidate struct {
	ExtentNeedingRelayout
	Sparse bool // the piece is in a pack of which less than half is live
}

// notePackCandidate adds rec to the scan's result if packing it would save room: it is alone in its extent and its file
// is small, or it is in a sparse pack. Only encrypted packs count as sparse, because a store frees the blocks of a
// plain one singly.
func (sc *relayoutExtentScanner) notePackCandidate(rec extentRecord) error {
	if rec.Span.Count > SmallBlocks || sc.file.Layout.IsStriped() || sc.file.Layout.Unit() < packBlocks {
		return nil
	}

	small := sc.file.Size <= SmallBlocks*blockstore.Size
	live := rec.Span.Count
	if rec.shared {
		var err error
		if live, err = sc.liveBlocks(rec.Span.Extent); err != nil {
			return err
		}
	}

	sparse := rec.shared && rec.Location.Blocks <= packBlocks && striping.IsSparse(live, 1, rec.Location.Blocks)
	if !sparse && (!small || live > rec.Span.Count) {
		return nil
	}

	piece, tooYoung, err := sc.asRewritable(rec)
	sc.found.YoungSmall = sc.found.YoungSmall || tooYoung
	if piece != nil {
		sc.found.Small = append(sc.found.Small, PackCandidate{*piece, sparse})
	}
	return err
}

// liveBlocks returns the number of blocks of a shared extent that any record names.
func (sc *relayoutExtentScanner) liveBlocks(id blockstore.ID) (uint32, error) {
	if n, known := sc.liveBlockCounts[id]; known {
		return n, nil
	}

	list, err := sc.view.Shared(id)
	var live blockset.Set
	for _, h := range list {
		live = live.Union(h.Blocks)
	}
	if sc.liveBlockCounts == nil {
		sc.liveBlockCounts = map[blockstore.ID]uint32{}
	}
	sc.liveBlockCounts[id] = live.Len()
	return live.Len(), err
}

// AloneInPack reports whether e is a small part of a shared extent, and no other record names that part. Such a part
// can be written anew without taking more room.
func (v *StateView) AloneInPack(e extent.Extent) (bool, error) {
	if e.Span.Count > SmallBlocks || e.Location.IsStriped() {
		return false, nil
	}
	names, err := v.refCount(extentRecord{Extent: e, shared: true})
	return names == 1, err
}
