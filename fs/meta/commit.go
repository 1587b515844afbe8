package meta

import (
	"math"
	"slices"

	"dfs/blockstore"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/fs/extent"
)

func (a *apply) commit(op Commit) error {
	n, err := a.file(op.Ino)
	if err != nil {
		return err
	}
	a.subject = n
	if err := checkCommit(n, op); err != nil {
		return err
	}
	cs, err := loadCuts(a.tx, &n.Inode)
	if err != nil {
		return err
	}
	if err := a.checkBase(n, cs, op); err != nil {
		return err
	}
	replaced, err := a.insert(n, cs, op.Extents)
	if err != nil {
		return err
	}
	if err := a.retire(n, op, withoutReused(replaced, op.Extents)); err != nil {
		return err
	}
	grown := op.End > n.Size
	n.Size = max(n.Size, op.End)
	if len(op.Extents) > 0 || grown {
		a.wrote(n, op.Append)
	}
	if len(op.Extents) > 0 || grown || op.Mtime != 0 {
		a.setWriteTimes(n, op.Mtime, op.Time)
	}
	if op.Attrs.Mask != 0 {
		if err := a.attrs(n, op.Attrs); err != nil {
			return err
		}
	}
	if op.EndDelegation && n.Grant != 0 && n.Grant == a.c.Session {
		return a.undelegate(n)
	}
	return nil
}

// checkCommit refuses commits that are invalid for any map.
func checkCommit(n *node, op Commit) error {
	switch {
	case n.Type == Dir:
		return fault.New("commit", fault.IsDir, "inode %d", n.Ino)
	case n.Type != File:
		return fault.New("commit", fault.Invalid, "inode %d is no file", n.Ino)
	case op.Attrs.Mask&SetSize != 0:
		return fault.New("commit", fault.Invalid, "the attributes of a commit set a size")
	case op.End < 0:
		return fault.New("commit", fault.Invalid, "end %d", op.End)
	case op.End > SizeMax:
		return fault.New("commit", fault.TooBig, "end %d", op.End)
	}
	if err := checkExtents(op.Extents); err != nil {
		return err
	}
	if op.TruncGen != n.TruncGen {
		return fault.New("commit", fault.Conflict, "inode %d was truncated", n.Ino)
	}
	if op.Appends() && op.AppendAt != n.Size {
		return fault.New("commit", fault.Conflict, "inode %d ends at %d, not %d", n.Ino, n.Size, op.AppendAt)
	}
	if k := len(op.Extents); k > 0 && op.Extents[k-1].End() > extent.Ceil(max(n.Size, op.End)) {
		return fault.New("commit", fault.Invalid, "an extent is beyond the end")
	}
	return nil
}

// checkBase returns fault.Conflict if the file no longer has one of the old blocks in op.Edges.
func (a *apply) checkBase(n *node, cs cuts, op Commit) error {
	for _, e := range op.Edges {
		if e.Off < 0 || e.Off%blockstore.Size != 0 {
			return fault.New("commit", fault.Invalid, "an edge at %d", e.Off)
		}
		var now blockstore.Span
		err := scanRecords(a.tx, &n.Inode, e.Off, func(rec record) bool {
			if rec.Off <= e.Off && !cs.doomed(rec) {
				now = rec.Block(e.Off)
			}
			return false
		})
		if err != nil {
			return err
		}
		if now != e.Span {
			return fault.New("commit", fault.Conflict, "inode %d changed at %d", n.Ino, e.Off)
		}
	}
	return nil
}

// insert enters a commit's extents in the map, and returns the pieces that they replace. Doomed records in the same
// range are not returned, but dropped and freed at once. (A record is doomed if a truncation has cut it off, and Trim
// has not dropped it yet.)
func (a *apply) insert(n *node, cs cuts, list []extent.Extent) (replaced []Freed, err error) {
	for len(list) > 0 {
		run := 1
		for run < len(list) && list[run].Off == list[run-1].End() {
			run++
		}
		from, to := list[0].Off, list[run-1].End()
		under, _, err := a.firstOverlapping(n, from, to, math.MaxInt)
		if err != nil {
			return nil, err
		}
		gone, err := a.carve(n, cs, under, from, to)
		if err != nil {
			return nil, err
		}
		replaced = append(replaced, gone...)
		for _, e := range list[:run] {
			if err := a.addNew(n, record{Extent: e, gen: n.TruncGen, copies: n.Layout.Replicas()}); err != nil {
				return nil, err
			}
		}
		list = list[run:]
	}
	return replaced, nil
}

// carve removes [from, to) from the given records. It returns the live pieces that were there, which the caller must
// free. It drops and frees doomed records.
func (a *apply) carve(n *node, cs cuts, under []record, from, to int64) (live []Freed, err error) {
	for _, rec := range under {
		if cs.doomed(rec) {
			if err := a.dropDoomed(n, rec); err != nil {
				return nil, err
			}
			if err := a.freeBlocks(rec.freed()); err != nil {
				return nil, err
			}
			continue
		}
		if err := a.dropRecord(n, rec); err != nil {
			return nil, err
		}
		for _, side := range [][2]int64{{rec.Off, from}, {to, rec.End()}} {
			if rest, ok := rec.Clip(side[0], side[1]); ok {
				if err := a.addRecord(n, rec.piece(rest)); err != nil {
					return nil, err
				}
			}
		}
		if gone, ok := rec.Clip(from, to); ok {
			live = append(live, rec.piece(gone).freed())
		}
	}
	return live, nil
}

// firstOverlapping returns the first records within [from, to), at most limit, including doomed ones, and whether there
// are more.
func (a *apply) firstOverlapping(n *node, from, to int64, limit int) (list []record, more bool, err error) {
	err = scanRecords(a.tx, &n.Inode, from, func(rec record) bool {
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

// retire frees the pieces that a commit replaced, if the new bytes are synced. Otherwise the old pieces are kept until
// the peers have synced the new bytes, which the leader reports with a Stable op. A commit whose bytes are all in the
// inode counts as synced, because the log has these bytes on disk.
func (a *apply) retire(n *node, op Commit, replaced []Freed) error {
	if _, placed := splitInline(op.Extents); op.Synced || len(placed) == 0 {
		return a.freeAllBlocks(replaced)
	}
	var peers []cluster.PeerID
	var last []cluster.PeerID
	for _, e := range op.Extents {
		if !slices.Equal(last, e.Location.Peers) {
			peers, last = append(peers, e.Location.Peers...), e.Location.Peers
		}
	}
	return a.putUnsynced(n.Ino, sortPeers(peers), replaced)
}

// withoutReused returns the replaced pieces without the blocks that the new extents in list use, too. In rare cases a
// mount cannot learn the outcome of a commit, and proposes it again. If the first proposal had succeeded, the second
// one replaces its own extents, and must not free them.
func withoutReused(replaced []Freed, list []extent.Extent) []Freed {
	if len(replaced) == 0 {
		return nil
	}
	again := map[blockstore.ID][]extent.Extent{}
	for _, e := range list {
		again[e.Span.Extent] = append(again[e.Span.Extent], e)
	}
	var rest []Freed
	for _, f := range replaced {
		if f.shared { // shared blocks have reference counts, and the new record has added a reference
			rest = append(rest, f)
			continue
		}
		rest = append(rest, unnamed(f, again[f.Span.Extent])...)
	}
	return rest
}

// unnamed returns the parts of f that no extent in list uses. All extents in list must have the same ID as f.
func unnamed(f Freed, list []extent.Extent) []Freed {
	for i, e := range list {
		from := max(f.Span.First, e.Span.First)
		to := min(f.Span.First+f.Span.Count, e.Span.First+e.Span.Count)
		if from >= to {
			continue
		}
		var rest []Freed
		for _, side := range [][2]uint32{{f.Span.First, from}, {to, f.Span.First + f.Span.Count}} {
			if side[0] < side[1] {
				s := blockstore.Span{Extent: f.Span.Extent, First: side[0], Count: side[1] - side[0]}
				rest = append(rest, unnamed(Freed{Span: s, Peers: f.Peers}, list[i+1:])...)
			}
		}
		if ps := without(f.Peers, e.Location.Peers); len(ps) > 0 {
			rest = append(rest, Freed{
				Span: blockstore.Span{Extent: f.Span.Extent, First: from, Count: to - from}, Peers: ps,
			})
		}
		return rest
	}
	return []Freed{f}
}
