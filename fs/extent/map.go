package extent

import (
	"fmt"
	"slices"
	"sort"

	"dfs/blockstore"
)

// Map is the extents of a file, sorted by Off and disjoint. A gap is a hole and reads as zeros. A Map is a value:
// methods return new maps and do not change the receiver.
type Map []Extent

// Insert adds e in place of the pieces below it. It returns the replaced pieces, clipped to e, in order.
func (m Map) Insert(e Extent) (next Map, hidden []Extent) {
	next, hidden = m.Remove(e.Off, e.Span.Bytes())
	i := next.searchIndex(e.Off)
	return slices.Insert(next, i, e), hidden
}

// Remove makes a hole of every block that [off, off+n) touches. It returns the removed pieces, clipped, in order.
func (m Map) Remove(off, n int64) (next Map, removed []Extent) {
	next = make(Map, 0, len(m)+2)
	if n <= 0 {
		return append(next, m...), nil
	}

	from, to := Floor(off), Ceil(saturatingEnd(off, n))
	for _, e := range m {
		if left, ok := e.Clip(e.Off, min(from, e.End())); ok {
			next = append(next, left)
		}
		if mid, ok := e.Clip(from, to); ok {
			removed = append(removed, mid)
		}
		if right, ok := e.Clip(max(to, e.Off), e.End()); ok {
			next = append(next, right)
		}
	}
	return next, removed
}

// Slice returns the part of m within [off, off+n), widened to whole blocks.
func (m Map) Slice(off, n int64) Map {
	if n <= 0 {
		return nil
	}
	var s Map
	to := saturatingEnd(off, n)
	for _, e := range m[m.searchIndex(off):] {
		if e.Off >= to {
			break
		}
		if c, ok := e.Clip(off, to); ok {
			s = append(s, c)
		}
	}
	return s
}

// Split returns m with no piece that crosses off, which is rounded down to a block boundary.
func (m Map) Split(off int64) Map {
	off = Floor(off)
	i := m.searchIndex(off)
	if i == len(m) || m[i].Off >= off {
		return slices.Clone(m)
	}

	left, _ := m[i].Clip(m[i].Off, off)
	right, _ := m[i].Clip(off, m[i].End())
	next := make(Map, 0, len(m)+1)
	next = append(next, m[:i]...)
	next = append(next, left, right)
	return append(next, m[i+1:]...)
}

// Joined returns m with one piece for each row of pieces that continue each other. Snapshots divide an extent into such
// rows. The result is for reading: an op must name the pieces of m.
func (m Map) Joined() Map {
	unjoined := 1
	for unjoined < len(m) && !m[unjoined].Continues(m[unjoined-1]) {
		unjoined++
	}
	if unjoined >= len(m) {
		return m
	}

	next := slices.Clone(m[:unjoined])
	for _, e := range m[unjoined:] {
		if last := &next[len(next)-1]; e.Continues(*last) {
			last.Span.Count += e.Span.Count
			last.Tail = e.Tail
		} else {
			next = append(next, e)
		}
	}
	return next
}

// Bytes returns the number of bytes in the pieces, without holes.
func (m Map) Bytes() int64 {
	var n int64
	for _, e := range m {
		n += e.Span.Bytes()
	}
	return n
}

// Find returns the piece that holds the byte at off.
func (m Map) Find(off int64) (Extent, bool) {
	i := m.searchIndex(off)
	if i == len(m) || m[i].Off > off {
		return Extent{}, false
	}
	return m[i], true
}

// SameSpans reports whether m and o have the same spans at the same offsets. It ignores the peers that hold them.
func (m Map) SameSpans(o Map) bool {
	return slices.EqualFunc(m, o, func(a, b Extent) bool { return a.Off == b.Off && a.Span == b.Span })
}

// Check returns an error that names the first broken invariant. It is used for maps from a peer or a disk, and in
// tests.
func (m Map) Check() error {
	for i, e := range m {
		switch {
		case e.Off < 0 || e.Off%blockstore.Size != 0:
			return fmt.Errorf("extent %d at offset %d", i, e.Off)
		case e.Span.Count == 0 || e.Span.Count > blockstore.MaxBlocks ||
			e.Span.First > blockstore.MaxBlocks-e.Span.Count:
			return fmt.Errorf("extent %d: blocks %d+%d", i, e.Span.First, e.Span.Count)
		case e.Tail >= blockstore.Size:
			return fmt.Errorf("extent %d: tail %d", i, e.Tail)
		case e.End() < e.Off:
			return fmt.Errorf("extent %d ends beyond the highest offset", i)
		case e.Inline != "" && (e.Off != 0 || e.Tail != 0 || len(e.Inline) > InlineMax):
			return fmt.Errorf("extent %d has %d bytes of an inode at offset %d", i, len(e.Inline), e.Off)
		case i > 0 && m[i-1].End() > e.Off:
			return fmt.Errorf("extent %d overlaps the one before it", i)
		}
	}
	return nil
}

// searchIndex returns the index of the first piece that ends after off.
func (m Map) searchIndex(off int64) int {
	return sort.Search(len(m), func(i int) bool { return m[i].End() > off })
}

// saturatingEnd returns off+n, or the highest offset if that overflows.
func saturatingEnd(off, n int64) int64 {
	if s := off + n; s >= off {
		return s
	}
	return int64(^uint64(0) >> 1)
}
