package vfs

import (
	"math/rand/v2"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// The bytes of a file of up to 256 bytes are stored in its inode ("inline"). The Commit op carries them, so no extent
// must be sent to a peer.

// fitsInline reports whether the bytes of a file with this size and layout are stored in its inode. A layout with
// unit=512 turns that off, because users choose this layout to watch which peers get each block.
func (f *FS) fitsInline(size int64, layout placement.Layout) bool {
	return size <= extent.InlineMax && layout.UnitBlocks != 1 && f.opts.Inline()
}

// placeInline carries out the action PlacePayloads for a file that is small enough to be stored in its inode. It
// contacts no peer, and returns an extent that contains the bytes themselves. For other files it does nothing and
// returns false.
func (f *FS) placeInline(
	ino meta.Ino, action writeback.PlacePayloads,
) (result writeback.PayloadPlacementResult, ok bool) {
	if len(action.Payloads) != 1 || !f.fitsInline(action.Size, action.Layout) {
		return result, false
	}

	e := extent.NewInline(rand.Uint32(), string(action.Payloads[0].Bytes()[:action.Size]))
	result.Payloads = [][]extent.Extent{{e}}
	result.Notes = []blockstore.ExtentOwner{f.extentOwner(ino, action.Payloads[0], action.Session)}
	result.RestartMark = f.blocks.RestartMark()
	return result, true
}

// flushesInline reports whether the next flush of n will store the bytes in the inode. Such a flush sends no extents to
// peers, so delaying it would save nothing, and would cost a journal record.
func (f *FS) flushesInline(n *node) (inline bool) {
	n.mu.Lock()
	tiny := n.file.PendingUpTo(extent.InlineMax)
	n.mu.Unlock()
	if !tiny {
		return false
	}

	err := f.withNewest(func(v meta.View) error {
		st, err := v.Stat(n.ino)
		inline = f.fitsInline(st.Size, st.Layout)
		return err
	})
	return inline && err == nil
}
