package vfs

import (
	"math/rand/v2"

	"dfs/blockstore"
	"dfs/cluster/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// Files of up to 256 bytes live in their inodes, so that storing them takes no request to a peer.

// inlines reports whether a file of this size and layout lives in its inode. It never does if the layout's unit is one
// block, because users choose that layout to watch each block being placed.
func (f *FS) inlines(size int64, w placement.Layout) bool {
	return size <= extent.InlineMax && w.UnitBlocks != 1 && f.o.Inline != nil && f.o.Inline()
}

// inline carries out a Place action without any peer, if the file is small enough to live in its inode.
func (f *FS) inline(ino meta.Ino, a writeback.Place) (p writeback.Placed, ok bool) {
	if len(a.Payloads) != 1 || !f.inlines(a.Size, a.Layout) {
		return p, false
	}
	e := extent.InInode(rand.Uint32(), string(a.Payloads[0].Bytes()[:a.Size]))
	p.Payloads = [][]extent.Extent{{e}}
	p.Notes = []blockstore.Note{f.note(ino, a.Payloads[0], a.Session)}
	p.Since = f.blocks.Moment()
	return p, true
}

// flushesInline reports whether the flush of n needs no peer, so that delaying it would only add a journal record.
func (f *FS) flushesInline(n *node) (yes bool) {
	n.mu.Lock()
	tiny := n.file.PendingUpTo(extent.InlineMax)
	n.mu.Unlock()
	if !tiny {
		return false
	}
	err := f.newest(func(v meta.View) error {
		st, err := v.Stat(n.ino)
		yes = f.inlines(st.Size, st.Layout)
		return err
	})
	return yes && err == nil
}
