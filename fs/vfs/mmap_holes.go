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

// mappableState is the part of a node that knows which holes of the file may be dirty pages in the kernel.
type mappableState struct {
	handles        int         // handles that can read and write, and so allow a writable map
	filledPages    pageset.Set // pages that the kernel has filled; empty without such handles
	pagesAdopted   bool        // adoptPages has dealt with the pages from before the first handle
	missedWrite    uint64      // see awaitUnannouncedWrites
	blocksInflated bool        // a reply to stat has counted filledPages as blocks
}

// allowsWritableMap reports whether a handle with the mode m is mappable: it allows a shared, writable map.
func (m OpenMode) allowsWritableMap() bool { return m.Read && m.Write }

// PagesFilled records that the kernel is about to cache the bytes [off, end) of a file. Call it before the kernel gets
// them.
func (f *FS) PagesFilled(ino meta.Ino, off, end int64) {
	f.files.withNode(ino, func(n *node) {
		if n.mappable.handles > 0 {
			n.mappable.filledPages = n.mappable.filledPages.Add(off, end)
		}
	})
}

// PagesDiscarded records that the kernel is about to discard the pages within [off, end), even dirty ones.
func (f *FS) PagesDiscarded(ino meta.Ino, off, end int64) {
	f.files.withNode(ino, func(n *node) { n.mappable.filledPages = n.mappable.filledPages.Remove(off, end) })
}

// adoptPages reports whether the kernel may keep its cached pages of the file st when a mappable handle is opened.
// Nobody knows which pages it has filled before the first such handle, so it may keep them only if the file has no
// holes. The last page then counts as filled, because it can get a hole when the file grows.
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

// hasHoles reports whether st has fewer blocks than its size needs.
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

// releaseMappable records the end of a mappable handle of n. After the last one no page counts as dirty, because the
// kernel sends all dirty pages before it releases that handle.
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
