package writeback

import (
	"slices"

	"dfs/blockstore"
	"dfs/cluster/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// Pieces smaller than gatherBelow share one extent, wherever they are in the file. So a thousand scattered writes of 4
// KiB need only one request to each peer. The file's map still has an entry for each piece.
const gatherBelow = 64 << 10

// part is a piece with its state during a flush. A part is first placed (stored at peers), and then committed.
type part struct {
	piece
	blocks      []int64          // offsets of the blocks that the piece writes only in part
	edges       []meta.Edge      // the existing blocks from which these are completed; the commit checks them
	old         map[int64][]byte // the existing bytes of the partial blocks, by offset
	oldBlocks   []oldBlock       // for each partial block: the existing block when the part was built
	now         []extent.Extent  // for each partial block: the existing block now; set only within Flush.look
	extents     []extent.Extent  // nil until placed
	samePayload []*part          // parts that were placed in the same payload, including this one
	session     uint64           // in which it was placed
	since       uint64           // moment before it was placed
	committed   bool
}

func newParts(pieces []piece) []*part {
	all := make([]part, len(pieces))
	out := make([]*part, len(pieces))
	for i, p := range pieces {
		all[i] = part{piece: p, blocks: p.partial()}
		out[i] = &all[i]
	}
	return out
}

// Payload is the bytes that are stored as one extent: one large part, or several small parts in a row. It has at most
// WindowBytes.
type Payload struct {
	parts []*part
	size  int64
}

// payloads gathers the parts that are not placed yet.
func payloads(parts []*part) []Payload {
	var out []Payload
	open := -1 // the payload that may still grow
	for _, x := range parts {
		if x.extents != nil {
			continue
		}
		small := x.n < gatherBelow
		if small && open >= 0 && out[open].size+x.n <= WindowBytes {
			out[open].parts = append(out[open].parts, x)
			out[open].size += x.n
			continue
		}
		out = append(out, Payload{parts: []*part{x}, size: x.n})
		if small {
			open = len(out) - 1
		}
	}
	return out
}

// Bytes returns the blocks of the payload. They may be the flush's own memory.
func (l Payload) Bytes() []byte {
	if len(l.parts) == 1 {
		return l.parts[0].fill(l.parts[0].old)
	}
	data := make([]byte, l.size)
	at := int64(0)
	for _, x := range l.parts {
		x.fillInto(data[at:at+x.n], x.old)
		at += x.n
	}
	return data
}

// Off returns the offset for the note of the payload's extents.
func (l Payload) Off() int64 {
	if len(l.parts) > 1 {
		return l.parts[0].off | blockstore.Gathered
	}
	return l.parts[0].off
}

// placed gives each part its share of es, the extents of the payload. es covers the payload in order, with offsets
// relative to the payload's start.
func (l Payload) placed(es []extent.Extent, session, since uint64) {
	from := int64(0)
	for _, x := range l.parts {
		x.samePayload, x.session, x.since = l.parts, session, since
		x.extents = make([]extent.Extent, 0, 1)
		end := from + x.n
		for len(es) > 0 {
			if c, ok := es[0].Clip(from, end); ok {
				c.Off += x.off - from
				x.extents = append(x.extents, c)
			}
			if es[0].End() > end {
				break
			}
			es = es[1:]
		}
		from = end
	}
}

func isCommitted(x *part) bool { return x.committed }
func isPending(x *part) bool   { return !x.committed }

// oldBlock is an existing block that a flush overwrites in part.
type oldBlock struct {
	span  blockstore.Span
	shown int64 // end of its visible bytes
	read  bool  // part.old has them, if they are needed
}

// oldBlockAt describes e, the existing block at off, in a file of size bytes. Bytes beyond the end of the file count as
// zeros.
func oldBlockAt(e extent.Extent, off, size int64) oldBlock {
	return oldBlock{span: e.Span, shown: min(size, e.Shown(), off+blockstore.Size)}
}

// changed reports whether the existing content of a partial block has changed since the part was built.
func (x *part) changed(size int64) bool {
	for i, e := range x.now {
		if i >= len(x.oldBlocks) || !x.oldBlocks[i].same(oldBlockAt(e, x.blocks[i], size)) {
			return true
		}
	}
	return false
}

func (u oldBlock) same(v oldBlock) bool { return u.span == v.span && u.shown == v.shown }

// build prepares the partial blocks for a file of size bytes. It returns the blocks whose old bytes must still be read.
func (x *part) build(size int64) (read []Old) {
	was, had := x.oldBlocks, x.old
	x.oldBlocks, x.edges, x.old = make([]oldBlock, len(x.now)), nil, map[int64][]byte{}
	for i, e := range x.now {
		off, u := x.blocks[i], oldBlockAt(e, x.blocks[i], size)
		x.edges = append(x.edges, meta.Edge{Off: off, Span: e.Span})
		x.oldBlocks[i] = u
		if e.Span.Count == 0 || x.covers(off, u.shown) {
			continue
		}
		if i < len(was) && was[i].read && was[i].same(u) && had[off] != nil {
			x.old[off] = had[off]
			continue
		}
		block := make([]byte, blockstore.Size)
		x.old[off] = block
		if e.Inline != "" {
			copy(block[:u.shown-off], e.Inline)
			continue
		}
		read = append(read, Old{e, block, u.shown - off})
	}
	return read
}

// unplaceLots marks the parts for which "again" returns true, so that they are stored again. The other parts of their
// payloads are stored again, too, so that the old extent can be deleted as a whole. Otherwise its unused blocks would
// never be freed. If a part of the payload is already committed, the old extent must stay anyway, and the other parts
// keep it.
func unplaceLots(parts []*part, again func(*part) bool) {
	for _, x := range parts {
		if again(x) || slices.ContainsFunc(x.samePayload, again) && !slices.ContainsFunc(x.samePayload, isCommitted) {
			x.extents = nil
		}
	}
}

// unplaceExpired marks two kinds of parts, so that they are stored again:
//   - Parts that were placed in another session. It has ended, and its uncommitted extents may have been deleted.
//   - A part that earlier ops have committed only up to the given offset. Defragmentation or erasure coding may have
//     freed its extents since.
func unplaceExpired(parts []*part, session uint64, from int64) {
	for _, x := range parts {
		if !x.committed && (x.session != session || x.off < from) {
			x.extents = nil
		}
	}
}

// unplaceAll marks all uncommitted parts, so that they are stored again.
func unplaceAll(parts []*part) {
	for _, x := range parts {
		if !x.committed {
			x.extents = nil
		}
	}
}

// Locations adds the locations of es to the given list, without duplicates. It leaves out stripes and bytes in the
// inode, which never need a sync.
func Locations(at []placement.Location, es ...extent.Extent) []placement.Location {
	for _, e := range es {
		if !e.Location.Striped() && e.Inline == "" {
			at = withLocation(at, e.Location)
		}
	}
	return at
}

// Union returns the locations of a and b, each once.
func Union(a, b []placement.Location) []placement.Location {
	out := slices.Clone(a)
	for _, l := range b {
		out = withLocation(out, l)
	}
	return out
}

func withLocation(all []placement.Location, l placement.Location) []placement.Location {
	if slices.ContainsFunc(all, func(o placement.Location) bool { return slices.Equal(o.Peers, l.Peers) }) {
		return all
	}
	return append(all, l)
}

// chunk is as much of a part as fits one op.
type chunk struct {
	part    *part
	extents []extent.Extent
	edges   []meta.Edge
	last    bool // of its part
}

// chunks returns the parts that are not committed, as chunks. The parameter most limits the extents of a chunk.
func chunks(parts []*part, most int) []chunk {
	out := make([]chunk, 0, len(parts))
	for _, x := range parts {
		if !x.committed {
			out = append(out, chunk{part: x, extents: x.extents, edges: x.edges, last: true})
		}
	}
	return split(out, most)
}

// split divides the chunks that have too many extents. The parameter most is the limit.
func split(cs []chunk, most int) []chunk {
	if !slices.ContainsFunc(cs, func(c chunk) bool { return len(c.extents) > most }) {
		return cs
	}
	var out []chunk
	for _, c := range cs {
		for len(c.extents) > most {
			at := c.extents[most].Off
			out = append(out, chunk{part: c.part, extents: c.extents[:most], edges: within(c.edges, 0, at)})
			c.extents, c.edges = c.extents[most:], within(c.edges, at, everything)
		}
		out = append(out, c)
	}
	return out
}

func within(edges []meta.Edge, from, to int64) []meta.Edge {
	return slices.DeleteFunc(slices.Clone(edges), func(e meta.Edge) bool { return e.Off < from || e.Off >= to })
}
