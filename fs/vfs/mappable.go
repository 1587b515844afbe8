package vfs

import (
	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/pageset"
)

// A program changes a mapped page without a request, and the kernel may keep the page for half a minute. If the daemon
// called such a page a hole, cp and tar would copy zeros. The daemon does not even hear of the map. But a shared,
// writable map needs a handle that reads and writes, and the kernel must fill a page before a program can change it. So
// while a file has such a handle, the pages that the kernel has filled count as data.

// mappableState is the part of a node that knows which holes may be dirty in the kernel.
type mappableState struct {
	handles        int         // that can read and write
	filledPages    pageset.Set // empty without handles
	pagesAdopted   bool        // adoptPages has dealt with the pages from before the first handle
	blocksInflated bool        // a reply has counted more blocks because of filledPages
}

func (m OpenMode) allowsWritableMap() bool { return m.Read && m.Write }

// PagesFilled must be called before the kernel gets the bytes [off, end) of a file for its cache.
func (f *FS) PagesFilled(ino meta.Ino, off, end int64) {
	f.files.withNode(ino, func(n *node) {
		if n.mappable.handles > 0 {
			n.mappable.filledPages = n.mappable.filledPages.Add(off, end)
		}
	})
}

// PagesDiscarded reports that the kernel is about to discard the pages within [off, end), also dirty ones.
func (f *FS) PagesDiscarded(ino meta.Ino, off, end int64) {
	f.files.withNode(ino, func(n *node) { n.mappable.filledPages = n.mappable.filledPages.Remove(off, end) })
}

// adoptPages reports whether the kernel may keep its pages of st for a new mappable handle. Nobody knows which of them
// it has filled before, so they must not be in holes. The last one can get a hole when the file grows.
func (n *node) adoptPages(st meta.Inode) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mappable.pagesAdopted {
		return true
	}

	n.mappable.pagesAdopted = true
	if hasHoles(st) {
		return false
	}
	n.mappable.filledPages = n.mappable.filledPages.Add(max(0, st.Size-1), st.Size)
	return true
}

func hasHoles(st meta.Inode) bool { return int64(st.Blocks) < extent.Ceil(st.Size)/blockstore.Size }

// maybeDirtyPages returns the pages of n that must not count as holes. The caller holds n.mu.
func (f *FS) maybeDirtyPages(n *node) pageset.Set {
	if n.mappable.handles > 0 && isPending(f.inherited.openPagesDropped) { // the last daemon has filled pages
		return pageset.Set{}.Add(0, meta.SizeMax)
	}
	return n.mappable.filledPages
}

// countDirtyPages raises the blocks of a file to the size of the pages that may be dirty. An exact sum would need a
// walk through the file's map in each stat. The caller holds n.mu.
func (f *FS) countDirtyPages(n *node, a *Attr) {
	if n.mappable.handles == 0 || !hasHoles(a.Inode) {
		return
	}

	var bytes int64
	for off, end := range f.maybeDirtyPages(n).Within(0, a.Inode.Size) {
		bytes += end - off
	}
	if blocks := uint64(extent.Ceil(bytes) / blockstore.Size); blocks > a.Inode.Blocks {
		a.Inode.Blocks = blocks
		n.mappable.blocksInflated = true
	}
	if a.Inode.Blocks == 0 { // tar reads nothing of such a file, so the first filled page must show at once
		a.Until = 0
	}
}

// releaseMappable ends a mappable handle of n. The kernel sends all dirty pages before it releases the last one.
func (f *FS) releaseMappable(n *node) {
	n.mu.Lock()
	n.mappable.handles--
	outdated := n.mappable.handles == 0 && n.mappable.blocksInflated
	if n.mappable.handles == 0 {
		n.mappable = mappableState{}
	}
	n.mu.Unlock()
	if outdated {
		f.coherence.InvalidateAttrs(n.ino)
	}
}
