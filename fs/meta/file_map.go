package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

// insertExtents enters a commit's extents in the file's map, and returns the pieces of old extents that they replace.
// The caller must free those. Doomed records (see pendingTruncation) under the new extents are not returned: they are
// removed whole, and freed or moved to a shadow at once.
func (a *opApplier) insertExtents(
	n *loadedInode, truncations pendingTruncations, extents []extent.Extent,
) (replaced []FreedSpan, err error) {
	oldRecords, err := recordsUnder(a.tx, &n.Inode, extents)
	if err != nil {
		return nil, err
	}

	// Each round handles one run of adjacent new extents.
	for len(extents) > 0 {
		runLen := 1
		for runLen < len(extents) && extents[runLen].Off == extents[runLen-1].End() {
			runLen++
		}
		from := extents[0].Off
		to := extents[runLen-1].End()

		// Both lists are sorted, so a record that ends before this run lies under no later run either.
		for len(oldRecords) > 0 && oldRecords[0].End() <= from {
			oldRecords = oldRecords[1:]
		}
		overlapping := 0
		for overlapping < len(oldRecords) && oldRecords[overlapping].Off < to {
			overlapping++
		}

		gone, err := a.removeRange(n, truncations, oldRecords[:overlapping], from, to)
		if err != nil {
			return nil, err
		}
		replaced = append(replaced, gone...)
		if overlapping > 0 && !truncations.isDoomed(oldRecords[overlapping-1]) {
			last := &oldRecords[overlapping-1]
			if rest, ok := last.Clip(to, last.End()); ok { // it is still in the map, perhaps under the next run
				last.Extent = rest
				overlapping--
			}
		}

		oldRecords = oldRecords[overlapping:]
		rec, err := a.newRecord(n)
		if err != nil {
			return nil, err
		}
		for _, e := range extents[:runLen] {
			if err := a.addNewExtent(n, rec.withExtent(e)); err != nil {
				return nil, err
			}
		}
		extents = extents[runLen:]
	}
	return replaced, nil
}

// scanSkipMax is the most records that are cheaper to step over than to skip with a new scan.
const scanSkipMax = 12

// recordsUnder returns the records of n's map that overlap the sorted extents, doomed ones included. One scan serves
// many extents. It ends where the next extent seems to be more than scanSkipMax records away.
func recordsUnder(r stateReader, n *Inode, extents []extent.Extent) (overlapping []extentRecord, err error) {
	var seen, seenBytes int64 // records, and their bytes
	skipTo := func(off int64) {
		for len(extents) > 0 && extents[0].End() <= off {
			extents = extents[1:]
		}
	}

	overlapping = make([]extentRecord, 0, len(extents))
	for rescan := len(extents) > 0; rescan && err == nil; {
		rescan = false
		skippedRecords := 0
		err = scanRecords(r, n, extents[0].Off, func(rec extentRecord) bool {
			seen++
			seenBytes += rec.Span.Bytes()
			skippedRecords++
			skipTo(rec.Off)
			if len(extents) > 0 && extents[0].Off < rec.End() {
				overlapping = append(overlapping, rec)
				skippedRecords = 0
			}
			skipTo(rec.End())
			if len(extents) == 0 {
				return false
			}

			gap := extents[0].Off - rec.End()

			// The mean size of the records so far estimates how many of them lie in the gap.
			rescan = gap > 0 && (skippedRecords > 2*scanSkipMax || gap > scanSkipMax*(seenBytes/seen))
			return !rescan
		})
	}
	return overlapping, err
}

// removeRange removes the bytes [from, to) from the given records of the file's map, and returns the removed pieces
// whose blocks the caller must free. Pieces that a snapshot sees move to a shadow instead. A doomed record is not
// returned either: it is removed whole, and freed or moved to a shadow at once.
func (a *opApplier) removeRange(
	n *loadedInode, truncations pendingTruncations, overlapping []extentRecord, from, to int64,
) (replaced []FreedSpan, err error) {
	for _, rec := range overlapping {
		if truncations.isDoomed(rec) {
			if err := a.dropDoomed(n, rec); err != nil {
				return nil, err
			}
			if err := a.shadowOrFree(n, rec); err != nil {
				return nil, err
			}
			continue
		}

		if err := a.dropRecord(n, rec); err != nil {
			return nil, err
		}

		// The parts of the record outside the range stay in the map.
		for _, side := range [][2]int64{{rec.Off, from}, {to, rec.End()}} {
			if rest, ok := rec.Clip(side[0], side[1]); ok {
				if err := a.addRecord(n, rec.withExtent(rest)); err != nil {
					return nil, err
				}
			}
		}

		removedPart, ok := rec.Clip(from, to)
		if !ok {
			continue
		}
		if moved, err := a.shadowIfSeen(n, rec.withExtent(removedPart)); err != nil {
			return nil, err
		} else if !moved {
			replaced = append(replaced, rec.withExtent(removedPart).toFreedSpan())
		}
	}
	return replaced, nil
}

// firstOverlapping returns up to limit records of n's map that overlap [from, to), doomed ones included, and reports
// whether there are more.
func (a *opApplier) firstOverlapping(
	n *loadedInode, from, to int64, limit int,
) (list []extentRecord, more bool, err error) {
	err = scanRecords(a.tx, &n.Inode, from, func(rec extentRecord) bool {
		if rec.Off >= to {
			return false
		}
		if more = len(list) >= limit; more {
			return false
		}
		list = append(list, rec)
		return true
	})
	return list, more, err
}

// freeReplacedWhenSynced frees the pieces that a commit replaced, if the new bytes are synced. Otherwise a power cut
// could still lose the new bytes, so the old pieces are kept. The leader later makes the peers sync, and then proposes
// an op (MarkCommitsDurable) that frees the old pieces. A commit whose bytes are all in the inode counts as synced,
// because the log has these bytes on disk.
func (a *opApplier) freeReplacedWhenSynced(n *loadedInode, op Commit, replaced []FreedSpan) error {
	if _, placed := splitInline(op.Extents); op.Synced || len(placed) == 0 {
		return a.freeAllBlocks(replaced)
	}

	// The new bytes are not synced, so the replaced pieces wait for these peers.
	var peers []cluster.PeerID
	var lastPeers []cluster.PeerID
	for _, e := range op.Extents {
		// Neighbouring extents mostly have the same peers, so only changes are collected.
		if !slices.Equal(lastPeers, e.Location.Peers) {
			peers = append(peers, e.Location.Peers...)
			lastPeers = e.Location.Peers
		}
	}

	unsynced := unsyncedCommit{peers: sortPeers(peers)}
	if op.Grows {
		unsynced.from = n.Size
		unsynced.to = op.End
	}
	return a.putUnsynced(n.Ino, unsynced, replaced)
}

// withoutReused returns the replaced pieces, minus the blocks that the commit's new extents still use. In rare cases a
// mount cannot learn the outcome of a commit, and proposes it again. If the first proposal had succeeded, the second
// one replaces its own extents, and must not free them.
func withoutReused(replaced []FreedSpan, newExtents []extent.Extent) []FreedSpan {
	if len(replaced) == 0 {
		return nil
	}
	byExtent := map[blockstore.ID][]extent.Extent{}
	for _, e := range newExtents {
		byExtent[e.Span.Extent] = append(byExtent[e.Span.Extent], e)
	}

	var rest []FreedSpan
	for _, f := range replaced {
		if f.shared { // freeing a shared block only drops a reference, and the new extent has added its own
			rest = append(rest, f)
			continue
		}
		rest = append(rest, unusedParts(f, byExtent[f.Span.Extent])...)
	}
	return rest
}

// unusedParts returns the parts of the replaced piece that may be freed. The given new records refer to the same
// extent as the piece. A block that none of them uses may be freed on all peers. A block that one of them uses must
// stay on the peers of that record, and may be freed on the others.
func unusedParts(piece FreedSpan, records []extent.Extent) []FreedSpan {
	for i, e := range records {
		from := max(piece.Span.First, e.Span.First)
		to := min(piece.Span.First+piece.Span.Count, e.Span.First+e.Span.Count)
		if from >= to {
			continue
		}

		var rest []FreedSpan
		for _, side := range [][2]uint32{{piece.Span.First, from}, {to, piece.Span.First + piece.Span.Count}} {
			if side[0] < side[1] {
				s := blockstore.Span{Extent: piece.Span.Extent, First: side[0], Count: side[1] - side[0]}
				rest = append(rest, unusedParts(FreedSpan{Span: s, Peers: piece.Peers}, records[i+1:])...)
			}
		}

		// The blocks that both use are freed only on the peers that the new record does not name.
		if ps := withoutPeers(piece.Peers, e.Location.Peers); len(ps) > 0 {
			rest = append(rest, FreedSpan{
				Span:  blockstore.Span{Extent: piece.Span.Extent, First: from, Count: to - from},
				Peers: ps,
			})
		}
		return rest
	}
	return []FreedSpan{piece}
}
