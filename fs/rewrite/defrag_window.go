package rewrite

import (
	"cmp"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// Limits on the space that defragmentation takes on a drive with snapshots. DESIGN.md has the reasons.
const (
	freeSpaceDivisor     = 10 // each destination peer keeps 1/10 of its capacity free
	retainedBytesDivisor = 64 // the cost is permanent if over 1/64 of the old bytes cannot be freed
)

// defragWindow is a window of a file, as read from one view.
type defragWindow struct {
	file          meta.Inode
	pieces        extent.Map // the replicated pieces that lie entirely in the window
	ageBoundaries []int64    // offsets at which snapshots force a new record; see StateView.AgeBoundaries
}

// readWindow returns the window at off. It lists no pieces if the file is removed, or if its layout's unit is a single
// block: such pieces cannot be merged, and are the most expensive to list.
func readWindow(v *meta.StateView, ino meta.Ino, off int64) (w defragWindow, err error) {
	w.file, err = v.Stat(ino)
	if err != nil || isRemoved(&w.file) || w.file.Layout.Unit() == 1 {
		return w, err
	}
	all, err := v.Extents(ino, off, meta.WindowBytes)
	if err != nil {
		return w, err
	}
	w.pieces = slices.DeleteFunc(all, func(e extent.Extent) bool {
		return e.Off < off || e.End() > off+meta.WindowBytes || e.Location.IsStriped() || e.Inline != ""
	})
	w.ageBoundaries, err = v.AgeBoundaries(ino, off, meta.WindowBytes)
	return w, err
}

// isRemoved reports whether a file has lost its last name, and has not been written since.
func isRemoved(file *meta.Inode) bool { return file.Nlink == 0 && file.DataGen < file.Changed }

func (w *defragWindow) hasAgeBoundaryAt(off int64) bool {
	_, found := slices.BinarySearch(w.ageBoundaries, off)
	return found
}

// rewritableRanges returns the ranges of adjacent records in m that are worth rewriting. A range contains no hole or
// partial block, has at most opPiecesMax records, and must shrink by a factor of defragGainMin. Records that are
// divided only by an age boundary count as one piece, because a rewrite would divide them again.
func (w *defragWindow) rewritableRanges(m extent.Map) (list []extent.Map) {
	unit := int64(w.file.Layout.Unit()) * blockstore.Size
	for len(m) > 0 {
		n := 1
		pieces := int64(1)
		for ; n < len(m) && n < opPiecesMax && m[n-1].End() == m[n].Off && m[n-1].Tail == 0; n++ {
			if !m[n].Continues(m[n-1]) || !w.hasAgeBoundaryAt(m[n].Off) {
				pieces++
			}
		}
		if piecesAfter := (m[:n].Bytes() + unit - 1) / unit; pieces >= defragGainMin*piecesAfter {
			list = append(list, m[:n])
		}
		m = m[n:]
	}
	return list
}

// rangesBetween returns the rewritable ranges of the window that cross none of the sorted boundaries.
func (w *defragWindow) rangesBetween(boundaries []int64) (list []extent.Map) {
	m := w.pieces
	for _, boundary := range boundaries {
		k, _ := slices.BinarySearchFunc(m, boundary, func(e extent.Extent, at int64) int {
			return cmp.Compare(e.Off, at)
		})
		list = append(list, w.rewritableRanges(m[:k])...)
		m = m[k:]
	}
	return append(list, w.rewritableRanges(m)...)
}

// freeSpaceRequirement classifies how much free space the rewrite of a range needs on its destination peers.
type freeSpaceRequirement int

const (
	costIgnored     freeSpaceRequirement = iota // the drive has no snapshots
	costReclaimable                             // compaction will reclaim the old blocks
	costPermanent                               // clones or snapshots keep some old blocks allocated
)

// costOf returns the space cost of rewriting a range. Old blocks stay allocated if clones refer to them, or if they
// share an encrypted run with blocks of a snapshot.
func (w *defragWindow) costOf(v *meta.StateView, m extent.Map) (freeSpaceRequirement, error) {
	if len(w.ageBoundaries) == 0 {
		if all, err := v.Snapshots(); err != nil || len(all) == 0 {
			return costIgnored, err
		}
	}

	retainedBytes, err := v.ClonedBytes(m)
	for _, e := range m.Joined() {
		var blocks uint32
		if e.Location.IsSealed() && w.hasAgeBoundaryAt(e.Off) {
			blocks += (blockstore.RunBlocks - e.Span.First%blockstore.RunBlocks) % blockstore.RunBlocks
		}
		if end := e.Span.First + e.Span.Count; end < e.Location.Blocks && w.hasAgeBoundaryAt(e.End()) {
			blocks += end % blockstore.RunBlocks
		}
		retainedBytes += int64(min(blocks, e.Span.Count)) * blockstore.Size
	}

	if retainedBytes > m.Bytes()/retainedBytesDivisor {
		return costPermanent, err
	}
	return costReclaimable, err
}

// defragRange is a range of adjacent records to rewrite.
type defragRange struct {
	old  extent.Map
	cost freeSpaceRequirement
}

// fits reports whether all the given peers have enough free space for s.
func (s defragRange) fits(members cluster.View, peers []cluster.PeerID) bool {
	return s.cost == costIgnored || !slices.ContainsFunc(peers, func(id cluster.PeerID) bool {
		p := members.Find(id)
		bytes := s.old.Bytes()
		if p == nil {
			return true
		}
		freeAfter := placement.Room(p) - bytes
		return freeAfter < p.Capacity/freeSpaceDivisor || (s.cost == costPermanent && freeAfter < p.Stored+bytes)
	})
}
