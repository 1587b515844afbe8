package writeback

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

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
