package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// CloneRange makes [DstOff, DstOff+N) of Dst equal to [SrcOff, SrcOff+N) of Src by naming the same blocks, so no bytes
// are copied. Offsets are at block boundaries. N may end inside a block if Dst does not extend beyond it. Holes become
// holes. Dst grows to the end of the range if it is shorter. Src and Dst may be the same file if the ranges do not
// overlap. Src may be in a snapshot.
//
// A clone keeps the same promises as a write to Dst. So the layouts of both files must be equal (fault.Unsupported),
// and Dst is unsynced as long as Src is.
//
// Errors: fault.Stale and IsDir. Invalid: not files, or invalid ranges. Conflict: Src ends before the range does, or
// the range ends inside a block and Dst continues after it. TooBig: the range contains more than CloneMax records of
// Src or of Dst; clone it in parts. TooManyLinks: a block has as many records as can be counted.
type CloneRange struct {
	Src, Dst       Ino
	SrcOff, DstOff int64
	N              int64
	Mtime          Time // strictly increases, as with a Commit; 0 does not change it
	Time           Time
}

func (CloneRange) kind() *opDescriptor { return cloneRangeOp }

var cloneRangeOp = registerOp(opSpec[CloneRange]{
	number:   23,
	name:     "clone",
	OpTraits: OpTraits{Contents, NeedsRoom, Proposed},
	sender:   users,
	userMay:  func(a *opApplier, o CloneRange) (bool, error) { return a.nonRootMay(o.Dst, acl.MayWrite) },
	touches:  func(o CloneRange) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Src, o.Dst}} },
	fields: func(f *wire.FieldCodec, o *CloneRange) {
		wire.Uints(f, &o.Src, &o.Dst)
		wire.Ints(f, &o.SrcOff, &o.DstOff, &o.N)
		wire.Ints(f, &o.Mtime, &o.Time)
	},
	apply: withoutResult((*opApplier).cloneRange),
})

// CloneMax is the most records of either file that one CloneRange touches. It is part of the format.
const CloneMax = DropMax

func (a *opApplier) cloneRange(op CloneRange) error {
	src, err := a.requireReadOnlyInode(op.Src)
	if err != nil {
		return err
	}
	dst, err := a.requireInode(op.Dst)
	if err != nil {
		return err
	}

	a.resultInode = dst
	if err := checkClone(src, dst, op); err != nil {
		return err
	}

	list, err := a.sourceRecords(src, op.SrcOff, op.SrcOff+op.N)
	if err != nil {
		return err
	}
	copies, err := a.cloneRecords(list, dst, op)
	if err != nil {
		return err
	}

	replaced, err := a.clearRange(dst, op.DstOff, op.DstOff+extent.Ceil(op.N))
	if err != nil {
		return err
	}
	if err := a.addCopies(dst, copies); err != nil {
		return err
	}

	if err := a.freeReplacedByClone(src, dst, copies, replaced); err != nil {
		return err
	}
	if err := a.settleLossIf(op.DstOff == 0 && op.N >= dst.Size, dst); err != nil {
		return err
	}

	dst.Size = max(dst.Size, op.DstOff+op.N)
	a.noteWrite(dst, op.Time, false)
	a.noteReplacedRanges(dst, ByteRange{op.DstOff, op.DstOff + op.N})
	a.setWriteTimes(dst, op.Mtime, op.Time)
	return nil
}

// checkClone makes the checks of a CloneRange that need only the op and the inodes, not their maps.
func checkClone(src, dst *loadedInode, op CloneRange) error {
	if err := checkRange("clone", src, op.SrcOff, op.N); err != nil {
		return err
	}
	if err := checkRange("clone", dst, op.DstOff, op.N); err != nil {
		return err
	}

	// A range that ends inside a block still replaces that whole block.
	distance := op.SrcOff - op.DstOff
	switch {
	case src == dst && max(distance, -distance) < extent.Ceil(op.N):
		return fault.New("clone", fault.Invalid, "the ranges of inode %d overlap", src.Ino)
	case op.SrcOff+op.N > src.Size:
		return fault.New("clone", fault.Conflict, "inode %d ends at %d", src.Ino, src.Size)
	case op.N%blockstore.Size != 0 && dst.Size > op.DstOff+op.N:
		return fault.New("clone", fault.Conflict, "inode %d continues after %d", dst.Ino, op.DstOff+op.N)
	case !SameLayout(src.Inode, dst.Inode):
		return fault.New("clone", fault.Unsupported, "inodes %d and %d have different layouts", src.Ino, dst.Ino)
	}
	return nil
}

// SameLayout reports whether writes to both files get the same promises, so that the files may share blocks.
func SameLayout(a, b Inode) bool {
	x := a.Layout
	y := b.Layout
	// Whether a close waits for the log does not matter for the blocks.
	x.CommitClose = false
	y.CommitClose = false
	return x == y
}

// cloneRecords marks the source's records in list as shared, and returns their copies for dst, clipped to the range.
func (a *opApplier) cloneRecords(
	list []extentRecordWithOwner, dst *loadedInode, op CloneRange,
) (copies []extentRecord, err error) {
	template, err := a.newRecord(dst)
	if err != nil {
		return nil, err
	}

	end := op.SrcOff + op.N
	for _, rec := range list {
		// Inline bytes can only be the first block of a file.
		if rec.Inline != "" && op.DstOff != 0 {
			return nil, fault.New("clone", fault.Unsupported, "the first block of inode %d is in it", op.Src)
		}
		if rec.hasNoHolder() { // the caller then reads the bytes, and learns that they are gone
			return nil, fault.New("clone", fault.Unsupported, "no peer has the bytes of inode %d", op.Src)
		}

		if err = a.markShared(rec.owner, &rec.extentRecord); err != nil {
			return nil, err
		}

		piece, _ := rec.Clip(op.SrcOff, end)

		// If the range ends inside a block, the rest of that block must read as zeros in the copy.
		if rest := uint16(end % blockstore.Size); rest != 0 && piece.End() > end &&
			(piece.Tail == 0 || piece.Tail > rest) {
			piece.Tail = rest
		}
		piece.Off += op.DstOff - op.SrcOff
		template.Extent = piece
		template.shared = rec.shared
		copies = append(copies, template)
	}
	return copies, nil
}

// addCopies adds the result of cloneRecords to the map of dst, with a reference for each copy.
func (a *opApplier) addCopies(dst *loadedInode, copies []extentRecord) error {
	for _, rec := range copies {
		if rec.Inline == "" {
			if err := a.addRefs(rec.Span, rec.holders()); err != nil {
				return err
			}
			a.change.Added = append(a.change.Added, InodeExtentPair{dst.Ino, rec.Extent})
		}
		if err := a.addRecord(dst, rec); err != nil {
			return err
		}
	}
	return nil
}

// sourceRecords returns the records of src in [from, to) that are not doomed. If src is in a snapshot, some may belong
// to shadows. If there are more than CloneMax, the error is fault.TooBig.
func (a *opApplier) sourceRecords(src *loadedInode, from, to int64) (list []extentRecordWithOwner, err error) {
	more := false
	if src.Ino.InSnapshot() {
		reader := newSnapshotAwareReader(a.tx)
		err = reader.eachLiveRecord(&src.Inode, from, to, func(rec extentRecordWithOwner) bool {
			list = append(list, rec)
			more = len(list) > CloneMax
			return !more
		})
	} else {
		var records []extentRecord
		var truncations pendingTruncations
		if truncations, err = loadTruncations(a.tx, &src.Inode); err == nil {
			records, more, err = a.firstOverlapping(src, from, to, CloneMax)
		}
		for _, rec := range slices.DeleteFunc(records, truncations.isDoomed) {
			list = append(list, extentRecordWithOwner{src.Ino, rec})
		}
	}
	if err == nil && more {
		err = fault.New("clone", fault.TooBig, "inode %d has more than %d records there", src.Ino, CloneMax)
	}
	return list, err
}

// markShared gives rec, which is in the map of ino, its first reference, and stores it as shared. It does nothing for a
// record that is shared already, or inline.
func (a *opApplier) markShared(ino Ino, rec *extentRecord) error {
	if rec.shared || rec.Inline != "" {
		return nil
	}
	rec.shared = true
	if err := a.addRefs(rec.Span, rec.holders()); err != nil {
		return err
	}
	return a.tx.Set(extentKey(ino, rec.End()), rec.encode())
}

// clearRange removes [from, to) from n's map, and returns the pieces that the caller must free. If the range has more
// than CloneMax records, the error is fault.TooBig.
func (a *opApplier) clearRange(n *loadedInode, from, to int64) ([]FreedSpan, error) {
	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return nil, err
	}
	overlapping, more, err := a.firstOverlapping(n, from, to, CloneMax)
	if err == nil && more {
		err = fault.New("clone", fault.TooBig, "inode %d has more than %d records there", n.Ino, CloneMax)
	}
	if err != nil {
		return nil, err
	}
	return a.removeRange(n, truncations, overlapping, from, to)
}

// freeReplacedByClone frees the pieces that a clone has replaced in dst. But if some data of src may not be on disk on
// all its peers, a power cut could take the copies. Then the clone becomes an unsynced commit, and the pieces wait.
func (a *opApplier) freeReplacedByClone(src, dst *loadedInode, copies []extentRecord, replaced []FreedSpan) error {
	var peers []cluster.PeerID
	for _, rec := range copies {
		for _, p := range rec.Location.Peers {
			if !slices.Contains(peers, p) {
				peers = append(peers, p)
			}
		}
	}

	// Data that a peer has missed while it was away counts as unsynced, too.
	unsynced, err := a.isMissedByAny(LiveIno(src.Ino), peers)
	if err == nil && !unsynced && len(copies) > 0 {
		unsynced, err = isUnsynced(a.tx, LiveIno(src.Ino))
	}
	switch {
	case err != nil:
		return err
	case !unsynced:
		return a.freeAllBlocks(replaced)
	}
	return a.putUnsynced(dst.Ino, unsyncedCommit{peers: sortPeers(peers)}, replaced)
}
