package meta

import (
	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/net/fault"
	"dfs/net/wire"
)

// setSize truncates or extends the file n to op.Size. A truncation to 0 may first keep the old contents in the trash.
func (a *opApplier) setSize(n *loadedInode, op SetAttr) error {
	switch {
	case n.Type == Dir:
		return fault.New("set size", fault.IsDir, "inode %d", n.Ino)
	case n.Type != File || op.Size < 0:
		return fault.New("set size", fault.Invalid, "%d", op.Size)
	case op.Size > SizeMax:
		return fault.New("set size", fault.TooBig, "%d", op.Size)
	}

	if op.Size == 0 {
		if err := a.keepBeforeTruncate(n, op); err != nil {
			return err
		}
	}
	if err := a.settleLossIf(op.Size == 0, n); err != nil {
		return err
	}

	n.Mtime = op.Time
	a.noteReplacedRanges(n, ByteRange{op.Size, SizeMax}) // another mount may have uncommitted bytes there
	if op.Size == n.Size {
		if n.Size == 0 { // another mount may have appended to it
			a.change.Writes = append(a.change.Writes, WrittenRanges{Ino: n.Ino, Emptied: true})
		}
		return nil
	}

	if op.Size < n.Size {
		limit, err := a.history.dropLimit()
		if err == nil {
			_, err = a.truncateRecords(n, op.Size, limit)
		}
		if err != nil {
			return err
		}
		a.change.Writes = append(a.change.Writes, WrittenRanges{Ino: n.Ino, TruncGen: n.TruncGen})
	}

	n.Size = op.Size
	a.noteWrite(n, op.Time, false)
	return nil
}

// pendingTruncation is a truncation that has removed too many records for one op to drop. The records that begin at or
// after from, and are older than gen, are doomed: they are no longer part of the file, and wait for TrimTruncated.
type pendingTruncation struct {
	gen  uint64 // the file's TruncGen after the truncation
	from int64  // the new size, rounded up to a block
}

// pendingTruncations are those of one file, oldest first.
type pendingTruncations []pendingTruncation

// isDoomed reports whether one of the truncations has removed rec from the file.
func (list pendingTruncations) isDoomed(rec extentRecord) bool {
	for _, t := range list {
		if rec.truncGen < t.gen && rec.Off >= t.from {
			return true
		}
	}
	return false
}

// loadTruncations returns the pending truncations of n. It reads nothing if there are none.
func loadTruncations(r stateReader, n *Inode) (truncations pendingTruncations, err error) {
	if n.truncationsLeft == 0 {
		return nil, nil
	}
	err = scan(r, truncationPrefix(n.Ino), truncationKey(n.Ino, 1), func(k, v []byte) (more bool, err error) {
		d := wire.NewReader(v)
		truncations = append(truncations, pendingTruncation{gen: uint64At(k, 10), from: d.Int()})
		return true, wrapCorrupt("truncation", d.Done())
	})
	return truncations, err
}

// truncateRecords removes the bytes from size on from n's map, and returns the number of dropped records. It drops at
// most limit of them. The others become doomed, and are left to TrimTruncated. The caller sets n.Size.
func (a *opApplier) truncateRecords(n *loadedInode, size int64, limit int) (dropped int, err error) {
	earlier, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return 0, err
	}

	n.TruncGen++

	// The inline record stays in its old generation, which is stored as a distance from TruncGen.
	if n.inline != "" {
		n.inlineAge++
	}
	n.dirty = true

	var toDrop []extentRecord
	more := false
	err = scanRecords(a.tx, &n.Inode, size, func(rec extentRecord) bool {
		if more = len(toDrop) >= limit; more {
			return false
		}
		toDrop = append(toDrop, rec)
		return true
	})
	if err != nil {
		return 0, err
	}

	for _, rec := range toDrop {
		remove := a.dropRecord
		if earlier.isDoomed(rec) {
			remove = a.dropDoomed
		}
		if err := remove(n, rec); err != nil {
			return 0, err
		}

		// A record that crosses the new end keeps its front.
		removedPart := rec
		if left, ok := rec.Clip(rec.Off, size); ok && rec.Off < size && !earlier.isDoomed(rec) {
			// The size falls inside a block, whose further bytes a Tail must hide. A lower Tail stays, or bytes that an
			// earlier truncation has removed would come back.
			if rest := uint16(size % blockstore.Size); rest != 0 && (left.Tail == 0 || left.Tail > rest) {
				err = a.addShortened(n, rec.withExtent(left), rest)
			} else {
				err = a.addRecord(n, rec.withExtent(left))
			}
			if err != nil {
				return 0, err
			}
			rest, ok := rec.Clip(left.End(), rec.End())
			if !ok {
				continue
			}
			removedPart = rec.withExtent(rest)
		}

		if err := a.shadowOrFree(n, removedPart); err != nil {
			return 0, err
		}
	}

	// The remaining records beyond the end are hidden now, and dropped by later ops.
	latest := pendingTruncation{gen: n.TruncGen, from: extent.Ceil(size)}
	if more {
		if err := a.markDoomed(n, earlier, latest); err != nil {
			return 0, err
		}
	}
	return len(toDrop), a.putTruncations(n, earlier, latest, more)
}

// doomScanMax is the most records that a truncation counts without dropping them. It is part of the format.
const doomScanMax = 8 * DropMax

// markDoomed moves the blocks that the latest truncation dooms from n.Blocks to n.doomedBlocks. It counts the remaining
// records or, if there are too many, the doomed ones. Both are too many if a large fragmented file is truncated in the
// middle. Then it sets n.blocksTooHigh until TrimTruncated is done.
func (a *opApplier) markDoomed(n *loadedInode, old pendingTruncations, latest pendingTruncation) error {
	total := n.Blocks + n.doomedBlocks
	countBlocks := func(from, to int64, ok func(extentRecord) bool) (blocks uint64, complete bool, err error) {
		if from >= to { // a scan would step over all the records that were just dropped
			return 0, true, nil
		}
		budget := doomScanMax
		err = scanRecords(a.tx, &n.Inode, from, func(rec extentRecord) bool {
			if rec.Off >= to {
				return false
			}
			budget--
			if budget >= 0 && ok(rec) {
				blocks += uint64(rec.Span.Count)
			}
			return budget >= 0
		})
		return blocks, budget >= 0, err
	}
	keptBlocks, complete, err := countBlocks(0, latest.from, func(rec extentRecord) bool { return !old.isDoomed(rec) })
	if err != nil {
		return err
	}
	if complete {
		n.Blocks = keptBlocks
		n.doomedBlocks = total - keptBlocks
		n.blocksTooHigh = false
		return nil
	}
	doomedBlocks, complete, err := countBlocks(latest.from, SizeMax, func(rec extentRecord) bool {
		return !old.isDoomed(rec)
	})
	if err == nil && complete {
		n.Blocks -= doomedBlocks
		n.doomedBlocks += doomedBlocks
	}
	n.blocksTooHigh = n.blocksTooHigh || !complete
	return err
}

// putTruncations stores the latest truncation as pending if more says that it has left doomed records. It deletes the
// old ones at the same or a higher offset, whose records the latest has dropped or doomed too. If TruncationsMax are
// pending already, the error is fault.Busy.
func (a *opApplier) putTruncations(n *loadedInode, old pendingTruncations, latest pendingTruncation, more bool) error {
	for _, o := range old {
		if o.from < latest.from {
			continue
		}
		if err := a.tx.Delete(truncationKey(n.Ino, o.gen)); err != nil {
			return err
		}
		n.truncationsLeft--
	}

	n.blocksTooHigh = n.blocksTooHigh && (n.truncationsLeft > 0 || more)

	// Forget where TrimTruncated has stopped: nothing is left to trim, or the newly doomed records may lie before that
	// place.
	if len(old) > 0 && (n.truncationsLeft == 0 || more) {
		if err := a.tx.Delete(truncationKey(n.Ino, 0)); err != nil {
			return err
		}
	}

	if !more {
		return nil
	}
	if n.truncationsLeft >= TruncationsMax {
		return fault.New("set size", fault.Busy, "inode %d: %d truncations wait", n.Ino, n.truncationsLeft)
	}
	n.truncationsLeft++
	return a.tx.Set(truncationKey(n.Ino, latest.gen), wire.AppendInt(nil, latest.from))
}
