package writeback

import (
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// Pieces smaller than sharedExtentBelow share one extent, wherever they are in the file. So a thousand scattered writes
// of 4 KiB need only one request to each peer. The file's map still has an entry for each piece.
const sharedExtentBelow = 64 << 10

// blockRangeUpload is one range of whole blocks that a flush writes (a piece), with its progress. A part is first
// placed (stored at peers), and then committed. A block of which the program has written only some bytes is called
// partial. Its other bytes are copied from the file's existing block.
type blockRangeUpload struct {
	blockRange
	partialBlocks  []int64                     // offsets of the partial blocks
	expectedBlocks []meta.ReadModifyWriteBlock // their existing blocks; the commit fails if the file has others by then
	oldBytes       map[int64][]byte            // the existing bytes of the partial blocks, by offset
	// for each partial block: the existing block at the last call of blockRangeUpload.preparePartials
	oldBlocks []partlyOverwrittenBlock
	// for each partial block: the existing block now; set only within Flush.handleFileState
	currentBlocks []extent.Extent
	extents       []extent.Extent     // nil until placed
	samePayload   []*blockRangeUpload // parts that were placed in the same payload, including this one
	session       uint64              // the session in which the part was placed
	restartMark   uint64              // timestamp (vfs.PeerExtentSyncer.RestartMark) from before the part was placed
	committed     bool
}

func newParts(pieces []blockRange) []*blockRangeUpload {
	backing := make([]blockRangeUpload, len(pieces))
	parts := make([]*blockRangeUpload, len(pieces))
	for i, p := range pieces {
		backing[i] = blockRangeUpload{blockRange: p, partialBlocks: p.partialOffsets()}
		parts[i] = &backing[i]
	}
	return parts
}

// Payload is a portion of a flush's bytes that is stored with one write to the peers. It is one large range of the
// file, or several small ranges joined together, and has at most WindowBytes. It becomes one extent, or several if the
// layout asks for smaller extents.
type Payload struct {
	parts []*blockRangeUpload
	size  int64
}

// groupPayloads groups the parts that are not stored at peers yet into payloads.
func groupPayloads(parts []*blockRangeUpload) []Payload {
	var payloads []Payload
	sharedIndex := -1 // index of the payload that collects small parts; -1: none yet
	for _, part := range parts {
		if part.extents != nil {
			continue
		}

		small := part.size < sharedExtentBelow
		if small && sharedIndex >= 0 && payloads[sharedIndex].size+part.size <= WindowBytes {
			payloads[sharedIndex].parts = append(payloads[sharedIndex].parts, part)
			payloads[sharedIndex].size += part.size
			continue
		}
		payloads = append(payloads, Payload{parts: []*blockRangeUpload{part}, size: part.size})
		if small {
			sharedIndex = len(payloads) - 1
		}
	}
	return payloads
}

// Bytes returns the contents of the payload. The result may share memory with the flush, so the caller must not change
// it.
func (l Payload) Bytes() []byte {
	if len(l.parts) == 1 {
		return l.parts[0].fill(l.parts[0].oldBytes)
	}

	data := make([]byte, l.size)
	off := int64(0)
	for _, part := range l.parts {
		part.fillInto(data[off:off+part.size], part.oldBytes)
		off += part.size
	}
	return data
}

// Off returns the file offset of the payload's first block, for the note that is stored with its extents. If the
// payload joins several ranges of the file, the flag blockstore.FlagScattered is set in the result.
func (l Payload) Off() int64 {
	if len(l.parts) > 1 {
		return l.parts[0].off | blockstore.FlagScattered
	}
	return l.parts[0].off
}

// assignExtents gives each part its share of the payload's extents. They cover the payload in order, with
// offsets relative to the payload's start.
func (l Payload) assignExtents(extents []extent.Extent, session, since uint64) {
	from := int64(0)
	for _, part := range l.parts {
		part.samePayload = l.parts
		part.session = session
		part.restartMark = since
		part.extents = make([]extent.Extent, 0, max(1, len(extents)/len(l.parts)))

		end := from + part.size
		for len(extents) > 0 {
			if c, ok := extents[0].Clip(from, end); ok {
				c.Off += part.off - from
				part.extents = append(part.extents, c)
			}
			if extents[0].End() > end {
				break
			}
			extents = extents[1:]
		}
		from = end
	}
}

func isCommitted(part *blockRangeUpload) bool { return part.committed }
func isPending(part *blockRangeUpload) bool   { return !part.committed }

// partlyOverwrittenBlock is an existing block that a flush overwrites in part.
type partlyOverwrittenBlock struct {
	span     blockstore.Span
	validEnd int64 // file offset at which the block's valid bytes end; the rest counts as zeros
	fetched  bool  // the block needs no further read: its bytes are in blockRangeUpload.oldBytes, or are not needed
}

// oldBlockAt describes e, the existing block at off, in a file of size bytes. Bytes beyond the end of the file count as
// zeros.
func oldBlockAt(e extent.Extent, off, size int64) partlyOverwrittenBlock {
	return partlyOverwrittenBlock{span: e.Span, validEnd: min(size, e.ValidEnd(), off+blockstore.Size)}
}

// baseChanged reports whether the existing content of a partial block has changed since the last call of
// blockRangeUpload.preparePartials.
func (x *blockRangeUpload) baseChanged(size int64) bool {
	for i, e := range x.currentBlocks {
		if i >= len(x.oldBlocks) || !x.oldBlocks[i].equal(oldBlockAt(e, x.partialBlocks[i], size)) {
			return true
		}
	}
	return false
}

func (u partlyOverwrittenBlock) equal(v partlyOverwrittenBlock) bool {
	return u.span == v.span && u.validEnd == v.validEnd
}

// preparePartials prepares the partial blocks for a file of size bytes. It returns the blocks whose old bytes must
// still be read.
func (x *blockRangeUpload) preparePartials(size int64) (toFetch []PartialBlock) {
	prevBlocks := x.oldBlocks
	prevBytes := x.oldBytes
	x.oldBlocks = make([]partlyOverwrittenBlock, len(x.currentBlocks))
	x.expectedBlocks = nil
	x.oldBytes = map[int64][]byte{}

	for i, e := range x.currentBlocks {
		off := x.partialBlocks[i]
		state := oldBlockAt(e, x.partialBlocks[i], size)
		x.expectedBlocks = append(x.expectedBlocks, meta.ReadModifyWriteBlock{Off: off, Span: e.Span})
		x.oldBlocks[i] = state

		// The old bytes are not needed for a hole, nor if the flush overwrites all valid bytes of the block.
		if e.Span.Count == 0 || x.covers(off, state.validEnd) {
			continue
		}

		// An earlier try has read this block, and it has not changed since.
		if i < len(prevBlocks) && prevBlocks[i].fetched && prevBlocks[i].equal(state) && prevBytes[off] != nil {
			x.oldBytes[off] = prevBytes[off]
			continue
		}

		block := make([]byte, blockstore.Size)
		x.oldBytes[off] = block
		if e.Inline != "" {
			copy(block[:state.validEnd-off], e.Inline)
			continue
		}
		toFetch = append(toFetch, PartialBlock{e, block, state.validEnd - off})
	}
	return toFetch
}

// unplacePayloads forgets the extents of the parts for which the function "redo" returns true, so that these parts are
// stored again.
//
// Such a part may share its extent with other parts. These are stored again, too, so that the old extent can be deleted
// as a whole. Otherwise its unused blocks would never be freed. But if one of the sharing parts is already committed,
// the old extent must stay anyway, and the other parts keep using it.
func unplacePayloads(parts []*blockRangeUpload, redo func(*blockRangeUpload) bool) {
	for _, part := range parts {
		if redo(part) ||
			(slices.ContainsFunc(part.samePayload, redo) && !slices.ContainsFunc(part.samePayload, isCommitted)) {
			part.extents = nil
		}
	}
}

// unplaceExpired forgets the extents of two kinds of parts, so that these parts are stored again:
//   - Parts that were stored in an earlier session. The uncommitted extents of an ended session may have been deleted.
//   - A part that earlier ops have committed only up to the given offset. Defragmentation or erasure coding may have
//     freed its extents since.
func unplaceExpired(parts []*blockRangeUpload, session uint64, from int64) {
	for _, part := range parts {
		if !part.committed && (part.session != session || part.off < from) {
			part.extents = nil
		}
	}
}

// unplaceAll forgets the extents of all uncommitted parts, so that these parts are stored again.
func unplaceAll(parts []*blockRangeUpload) {
	for _, part := range parts {
		if !part.committed {
			part.extents = nil
		}
	}
}

// AppendLocations adds the locations of extents to the given list, without duplicates. It leaves out erasure-coded
// extents and bytes that are stored in the inode, because both are on disk once they are committed.
func AppendLocations(list []placement.ExtentLocation, extents ...extent.Extent) []placement.ExtentLocation {
	for _, e := range extents {
		if !e.Location.IsStriped() && e.Inline == "" {
			list = appendLocation(list, e.Location)
		}
	}
	return list
}

func appendLocation(list []placement.ExtentLocation, l placement.ExtentLocation) []placement.ExtentLocation {
	if slices.ContainsFunc(list, func(o placement.ExtentLocation) bool { return slices.Equal(o.Peers, l.Peers) }) {
		return list
	}
	return append(list, l)
}

// commitChunk has extents of one part that are committed by the same op. A part with too many extents for one op is
// divided into several chunks.
type commitChunk struct {
	part           *blockRangeUpload
	extents        []extent.Extent
	expectedBlocks []meta.ReadModifyWriteBlock
	isLastOfPart   bool // this is the last chunk of its part
}

// pendingChunks returns the parts that are not committed, as chunks. Each chunk has at most maxExtents extents.
func pendingChunks(parts []*blockRangeUpload, maxExtents int) []commitChunk {
	chunks := make([]commitChunk, 0, len(parts))
	for _, part := range parts {
		if !part.committed {
			chunks = append(chunks, commitChunk{
				part:           part,
				extents:        part.extents,
				expectedBlocks: part.expectedBlocks,
				isLastOfPart:   true,
			})
		}
	}
	return splitChunks(chunks, maxExtents)
}

// splitChunks divides the chunks that have more than maxExtents extents.
func splitChunks(chunks []commitChunk, maxExtents int) []commitChunk {
	if !slices.ContainsFunc(chunks, func(c commitChunk) bool { return len(c.extents) > maxExtents }) {
		return chunks
	}
	var out []commitChunk
	for _, c := range chunks {
		for len(c.extents) > maxExtents {
			cut := c.extents[maxExtents].Off
			out = append(out, commitChunk{
				part:           c.part,
				extents:        c.extents[:maxExtents],
				expectedBlocks: edgesWithin(c.expectedBlocks, 0, cut),
			})
			c.extents = c.extents[maxExtents:]
			c.expectedBlocks = edgesWithin(c.expectedBlocks, cut, infinity)
		}
		out = append(out, c)
	}
	return out
}

// halveFirstExtent returns chunks with two pieces in place of the first extent.
func halveFirstExtent(chunks []commitChunk) []commitChunk {
	chunks = slices.Clone(chunks)
	c := &chunks[slices.IndexFunc(chunks, func(c commitChunk) bool { return len(c.extents) > 0 })]

	e := c.extents[0]
	middle := extent.Floor(e.Off + e.Span.Bytes()/2)
	front, _ := e.Clip(e.Off, middle)
	back, _ := e.Clip(middle, e.End())
	c.extents = append([]extent.Extent{front, back}, c.extents[1:]...)
	return chunks
}

func edgesWithin(edges []meta.ReadModifyWriteBlock, from, to int64) []meta.ReadModifyWriteBlock {
	return slices.DeleteFunc(slices.Clone(edges), func(e meta.ReadModifyWriteBlock) bool {
		return e.Off < from || e.Off >= to
	})
}
