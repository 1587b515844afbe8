package writeback

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// piece is one range of whole blocks that a flush writes (a piece), with its progress. A part is first
// placed (stored at peers), and then committed. A block of which the program has written only some bytes is called
// partial. Its other bytes are copied from the file's existing block.
type piece struct {
	blockRange
	partialBlocks []int64                     // offsets of the partial blocks
	edges         []meta.ReadModifyWriteBlock // their existing blocks; the commit fails if the file has others by then
	oldBytes      map[int64][]byte            // the existing bytes of the partial blocks, by offset
	// for each partial block: the existing block at the last call of piece.prepareOldBlocks
	oldBlocks []oldBlock
	// for each partial block: the existing block now; set only within Flush.handleFileState
	currentBlocks []extent.Extent
	extents       []extent.Extent // nil until placed
	samePayload   []*piece        // parts that were placed in the same payload, including this one
	session       uint64          // the session in which the part was placed
	restartMark   uint64          // timestamp (vfs.PeerExtentSyncer.RestartMark) from before the part was placed
	committed     bool
}

func newPieces(ranges []blockRange) []*piece {
	backing := make([]piece, len(ranges))
	pieces := make([]*piece, len(ranges))
	for i, r := range ranges {
		backing[i] = piece{blockRange: r, partialBlocks: r.partialOffsets()}
		pieces[i] = &backing[i]
	}
	return pieces
}

func isCommitted(p *piece) bool   { return p.committed }
func isUncommitted(p *piece) bool { return !p.committed }

// oldBlock is an existing block that a flush overwrites in part.
type oldBlock struct {
	span     blockstore.Span
	validEnd int64 // file offset at which the block's valid bytes end; the rest counts as zeros
	fetched  bool  // the block needs no further read: its bytes are in piece.oldBytes, or are not needed
}

// oldBlockAt describes e, the existing block at off, in a file of size bytes. Bytes beyond the end of the file count as
// zeros.
func oldBlockAt(e extent.Extent, off, size int64) oldBlock {
	return oldBlock{span: e.Span, validEnd: min(size, e.ValidEnd(), off+blockstore.Size)}
}

// oldBlocksChanged reports whether the existing content of a partial block has changed since the last call of
// piece.prepareOldBlocks.
func (p *piece) oldBlocksChanged(size int64) bool {
	for i, e := range p.currentBlocks {
		if i >= len(p.oldBlocks) || !p.oldBlocks[i].equal(oldBlockAt(e, p.partialBlocks[i], size)) {
			return true
		}
	}
	return false
}

func (b oldBlock) equal(other oldBlock) bool {
	return b.span == other.span && b.validEnd == other.validEnd
}

// prepareOldBlocks prepares the partial blocks for a file of size bytes. It returns the blocks whose old bytes must
// still be read.
func (p *piece) prepareOldBlocks(size int64) (toFetch []PartialBlock) {
	prevBlocks := p.oldBlocks
	prevBytes := p.oldBytes
	p.oldBlocks = make([]oldBlock, len(p.currentBlocks))
	p.edges = nil
	p.oldBytes = map[int64][]byte{}

	for i, e := range p.currentBlocks {
		off := p.partialBlocks[i]
		old := oldBlockAt(e, p.partialBlocks[i], size)
		p.edges = append(p.edges, meta.ReadModifyWriteBlock{Off: off, Span: e.Span})
		p.oldBlocks[i] = old

		// The old bytes are not needed for a hole, nor if the flush overwrites all valid bytes of the block.
		if e.Span.Count == 0 || p.covers(off, old.validEnd) {
			continue
		}

		// An earlier try has read this block, and it has not changed since.
		if i < len(prevBlocks) && prevBlocks[i].fetched && prevBlocks[i].equal(old) && prevBytes[off] != nil {
			p.oldBytes[off] = prevBytes[off]
			continue
		}

		block := make([]byte, blockstore.Size)
		p.oldBytes[off] = block
		if e.Inline != "" {
			copy(block[:old.validEnd-off], e.Inline)
			continue
		}
		toFetch = append(toFetch, PartialBlock{e, block, old.validEnd - off})
	}
	return toFetch
}

// unplaceIf forgets the extents of the parts for which the function "redo" returns true, so that these parts are
// stored again.
//
// Such a part may share its extent with other parts. These are stored again, too, so that the old extent can be deleted
// as a whole. Otherwise its unused blocks would never be freed. But if one of the sharing parts is already committed,
// the old extent must stay anyway, and the other parts keep using it.
func unplaceIf(pieces []*piece, redo func(*piece) bool) {
	for _, p := range pieces {
		if redo(p) ||
			(slices.ContainsFunc(p.samePayload, redo) && !slices.ContainsFunc(p.samePayload, isCommitted)) {
			p.extents = nil
		}
	}
}

// unplaceExpired forgets the extents of two kinds of parts, so that these parts are stored again:
//   - Parts that were stored in an earlier session. The uncommitted extents of an ended session may have been deleted.
//   - A part that earlier ops have committed only up to the given offset. Defragmentation or erasure coding may have
//     freed its extents since.
func unplaceExpired(pieces []*piece, session uint64, from int64) {
	for _, p := range pieces {
		if !p.committed && (p.session != session || p.off < from) {
			p.extents = nil
		}
	}
}

// unplaceAll forgets the extents of all uncommitted parts, so that these parts are stored again.
func unplaceAll(pieces []*piece) {
	for _, p := range pieces {
		if !p.committed {
			p.extents = nil
		}
	}
}
