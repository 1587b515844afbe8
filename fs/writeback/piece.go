package writeback

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// piece is a range of whole blocks that a flush writes, with its progress. A piece is first placed (stored at peers),
// and then committed. A block of which the program has written only some bytes is called partial. Its other bytes are
// copied from the old block, which is the one that the file has at that offset.
type piece struct {
	blockRange
	partialBlocks []int64                     // offsets of the partial blocks
	edges         []meta.ReadModifyWriteBlock // their old blocks; the commit fails if the file has others by then
	oldBytes      map[int64][]byte            // the bytes of the old blocks, by offset
	oldBlocks     []oldBlock                  // one for each partial block, as of the last prepareOldBlocks
	currentBlocks []extent.Extent             // the same in the newest state; set only in handleFileState

	extents     []extent.Extent // nil until the piece is placed
	samePayload []*piece        // the pieces that were placed in the same payload, including this one
	session     uint64          // the session in which it was placed
	restartMark uint64          // vfs.PeerExtentSyncer.RestartMark from before it was placed
	committed   bool
}

// newPieces returns an unplaced piece for each range.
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

// oldBlock is the file's existing block under a partial block.
type oldBlock struct {
	span     blockstore.Span
	validEnd int64 // file offset at which the block's valid bytes end; the rest counts as zeros
	fetched  bool  // no further read is needed: the bytes are in piece.oldBytes, or are not used
}

// oldBlockAt describes e, the existing block at off, in a file of size bytes. Bytes beyond the end of the file count as
// zeros.
func oldBlockAt(e extent.Extent, off, size int64) oldBlock {
	return oldBlock{span: e.Span, validEnd: min(size, e.ValidEnd(), off+blockstore.Size)}
}

// oldBlocksChanged reports whether a block in p.currentBlocks differs from the one that prepareOldBlocks last saw. size
// is the current size of the file.
func (p *piece) oldBlocksChanged(size int64) bool {
	for i, e := range p.currentBlocks {
		if i >= len(p.oldBlocks) || !p.oldBlocks[i].equal(oldBlockAt(e, p.partialBlocks[i], size)) {
			return true
		}
	}
	return false
}

// equal reports whether two old blocks have the same contents. The span alone does not tell, because a truncation
// inside a block keeps the span. Reusing such a block would bring back the bytes that were cut off.
func (b oldBlock) equal(other oldBlock) bool {
	return b.span == other.span && b.validEnd == other.validEnd
}

// prepareOldBlocks returns the old blocks that must be fetched before p can be placed. It also makes p.currentBlocks
// the old blocks of p, in a file of size bytes.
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

// unplaceIf forgets the extents of the pieces for which redo returns true, so that these pieces are placed again.
//
// The other pieces of the same payload are placed again too, so that their shared extent can be deleted as a whole.
// Otherwise its unused blocks would never be freed. But if one of them is already committed, the extent must stay
// anyway, and the others keep using it.
func unplaceIf(pieces []*piece, redo func(*piece) bool) {
	for _, p := range pieces {
		if redo(p) ||
			(slices.ContainsFunc(p.samePayload, redo) && !slices.ContainsFunc(p.samePayload, isCommitted)) {
			p.extents = nil
		}
	}
}

// unplaceExpired forgets the extents that may no longer exist, so that their pieces are placed again. There are two
// cases:
//   - The piece was placed in an earlier session. The uncommitted extents of an ended session may have been deleted.
//   - Earlier ops have committed the beginning of the piece, up to the offset from. Defragmentation or erasure coding
//     may have freed its extents since.
func unplaceExpired(pieces []*piece, session uint64, from int64) {
	for _, p := range pieces {
		if !p.committed && (p.session != session || p.off < from) {
			p.extents = nil
		}
	}
}

// unplaceAll forgets the extents of all uncommitted pieces, so that they are placed again.
func unplaceAll(pieces []*piece) {
	for _, p := range pieces {
		if !p.committed {
			p.extents = nil
		}
	}
}
