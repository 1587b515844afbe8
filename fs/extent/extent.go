// Package extent computes the map of a file: which span of which extent holds which bytes. It is pure.
//
// A stored extent never changes, but a file may come to use only a part of it. So every method returns new values.
// Pieces are clipped at block boundaries. Methods that remove blocks from a map return them, so that the caller can
// free them.
package extent

import (
	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

// Extent is one piece of a file and the span that holds its bytes. Invariants: Off is a multiple of blockstore.Size; 0
// <= Off; 1 <= Span.Count; 0 <= Tail < blockstore.Size.
type Extent struct {
	Off      int64
	Span     blockstore.Span
	Location placement.ExtentLocation

	// Tail is the number of valid bytes in the LAST block, if a truncation ended the file there; 0 means all of them.
	// The rest of that block reads as zeros, whatever the store holds.
	Tail uint16

	// Inline has the bytes themselves, if they are in the inode and not on peers: see NewInline.
	Inline string `json:",omitempty"`
}

// Holders returns the peers that hold the extent of e.
func (e Extent) Holders() []cluster.PeerID { return e.Location.Holders(e.Span.Extent) }

// End returns the offset after the extent's last byte.
func (e Extent) End() int64 { return e.Off + e.Span.Bytes() }

// ValidEnd returns the offset after the last valid byte: End, or the end of the Tail.
func (e Extent) ValidEnd() int64 {
	if e.Tail == 0 {
		return e.End()
	}
	return e.End() - blockstore.Size + int64(e.Tail)
}

// Clip returns the part of e within [off, end), widened to whole blocks. It returns false if there is none.
func (e Extent) Clip(off, end int64) (Extent, bool) {
	from := max(e.Off, Floor(off))
	to := min(e.End(), Ceil(end))
	if from >= to || off >= end {
		return Extent{}, false
	}

	c := e
	c.Off = from
	c.Span.First += uint32((from - e.Off) / blockstore.Size)
	c.Span.Count = uint32((to - from) / blockstore.Size)
	if to != e.End() {
		c.Tail = 0
	}
	return c, true
}

// Block returns the one-block span that holds the block at off, which e must contain.
func (e Extent) Block(off int64) blockstore.Span {
	s := e.Span
	s.First += uint32((off - e.Off) / blockstore.Size)
	s.Count = 1
	return s
}

// Same reports whether e and o are equal, including the order of their peers.
func (e Extent) Same(o Extent) bool {
	return e.Off == o.Off && e.Span == o.Span && e.Tail == o.Tail && e.Location.Equal(o.Location)
}

// Continues reports whether e follows o both in the file and in one replicated extent, so that one read gets both.
func (e Extent) Continues(o Extent) bool {
	return e.Span.Extent == o.Span.Extent && e.Span.First == o.Span.First+o.Span.Count && e.Off == o.End() &&
		o.Tail == 0 && !e.Location.IsStriped() && e.Location.Equal(o.Location)
}

// Floor rounds off down to a block boundary.
func Floor(off int64) int64 { return off &^ (blockstore.Size - 1) }

// Ceil rounds off up to a block boundary, at most to the highest one that an int64 can hold.
func Ceil(off int64) int64 {
	const top = int64(^uint64(0)>>1) &^ (blockstore.Size - 1)
	if off > top {
		return top
	}
	return Floor(off + blockstore.Size - 1)
}
