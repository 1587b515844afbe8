package vfs

import (
	"context"
	"sync/atomic"

	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// A reader first opens a view, and then adds the overlay: this mount's changes that the view lacks. Between these two
// steps a commit may move bytes from the overlay into the state. The reader would then miss these bytes: its view is
// too old to have them, and the overlay no longer has them. Comparing log indexes cannot reveal this race, because a
// commit in a delegated directory takes effect before it has a log index. So the counters in FS.mergeCounts count these
// moves. A reader notes the count before it opens its view, and starts again if the count has changed afterwards.

// overlayMergeCounts counts how often an overlay was merged into the state. Many files share a counter, which at worst
// causes a needless second read.
type overlayMergeCounts [64]atomic.Uint64

// count returns the count for ino.
func (c *overlayMergeCounts) count(ino meta.Ino) uint64 { return c[ino%meta.Ino(len(c))].Load() }

// increment counts a merge for ino. Call it before the overlay is dropped.
func (c *overlayMergeCounts) increment(ino meta.Ino) { c[ino%meta.Ino(len(c))].Add(1) }

// applyOverlay overwrites p, which holds the file's bytes from the offset off on, with this mount's changes in overlay.
func (f *FS) applyOverlay(ctx context.Context, ino meta.Ino, overlay writeback.ReadOverlay, off int64, p []byte) error {
	end := off + int64(len(p))
	for _, c := range overlay.Committed {
		if to := min(c.End, end); c.Off < to {
			if err := f.readExtent(ctx, ino, c.Extent, c.Off, p[c.Off-off:to-off]); err != nil {
				return err
			}
		}
	}
	overlay.CopyUncommitted(off, p)
	return nil
}

// overlayAttrs returns the attributes with this mount's uncommitted changes added. viewIndex is the log index of the
// view from which the attributes were read. If there are such changes, the kernel must not cache the result.
func (f *FS) overlayAttrs(ctx context.Context, a Attr, viewIndex uint64) (Attr, error) {
	if n := f.files.pinExisting(a.Inode.Ino); n != nil {
		defer f.files.unpin(n)
		if err := n.waitUntil(ctx, func() bool { return f.addUncommitted(n, &a, viewIndex) }); err != nil {
			return a, err
		}
	}
	f.atimes.applyTo(&a.Inode) // a pending atime does not prevent caching, because it will be committed unchanged
	return a, nil
}

// tryOverlayAttrs is like overlayAttrs, but returns false instead of waiting.
func (f *FS) tryOverlayAttrs(a Attr, viewIndex uint64) (result Attr, ok bool) {
	if n := f.files.pinExisting(a.Inode.Ino); n != nil {
		defer f.files.unpin(n)
		n.mu.Lock()
		defer n.mu.Unlock()
		if !f.addUncommitted(n, &a, viewIndex) {
			return a, false
		}
	}
	f.atimes.applyTo(&a.Inode)
	return a, true
}

// addUncommitted adds the file's uncommitted changes to a. It returns false if a commit is in flight, and it is not
// known yet whether the view that supplied the attributes contains that commit. The caller holds n.mu.
func (f *FS) addUncommitted(n *node, a *Attr, viewIndex uint64) bool {
	if !n.file.Unambiguous(a.Inode.Changed) {
		return false
	}
	if n.file.Stat(viewIndex, &a.Inode) {
		a.Until = 0
	}
	f.countDirtyPages(n, a)
	return true
}
