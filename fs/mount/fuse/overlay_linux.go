package fuse

import (
	"maps"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/ledger"
	"dfs/fs/meta"
)

// Linux's overlay file system keeps the kernel's entries for the names in its layers, and never looks them up again.
// After an expiry of all names these entries are invalid for good, and programs in the overlay get ESTALE. If the
// overlay is mounted inside the drive, it is detached. So names must not be expired while the drive is a layer.
//
// A table of mounts may name the layers of an overlay by any path. But each overlay with an upper directory on the
// drive begins by trying RENAME_WHITEOUT in its work directory, and keeps a reference to that directory until it ends.

// overlayWorkDirs has the directories in which a rename has left a whiteout.
type overlayWorkDirs struct {
	mu             sync.Mutex
	dirs           map[meta.Ino]bool
	sizeAfterPrune int // number of dirs after the last prune
}

// add records dir. It prunes whenever the set has doubled, because nobody calls IsOverlayUpper on old kernels.
func (o *overlayWorkDirs) add(dir meta.Ino, refs *kernelRefs) {
	refs.update(dir, func(c *inodeRef) { c.record.SetFlags(overlayDirFlag, true) })
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.dirs == nil {
		o.dirs = map[meta.Ino]bool{}
	}
	o.dirs[dir] = true
	if len(o.dirs) > 2*o.sizeAfterPrune {
		o.prune(refs)
	}
}

// overlayDirFlag marks the ledger.Inode of such a directory.
const overlayDirFlag ledger.RecordFlags = 1

// inherit adds the directories of the last daemon.
func (o *overlayWorkDirs) inherit(refs *kernelRefs) {
	for _, e := range refs.ledger.All(ledger.Inode) {
		if e.Has(overlayDirFlag) {
			o.add(meta.Ino(e.Ino), refs)
		}
	}
}

// prune drops the directories that the kernel has forgotten. The caller holds mu.
func (o *overlayWorkDirs) prune(refs *kernelRefs) {
	maps.DeleteFunc(o.dirs, func(dir meta.Ino, _ bool) bool { return !refs.has(dir) })
	o.sizeAfterPrune = len(o.dirs)
}

// renameWhiteout answers a RENAME with the flag RENAME_WHITEOUT.
func (r *rawFS) renameWhiteout(ctx *requestCtx, in *fuse.RenameIn, oldName, newName string) error {
	dir := meta.Ino(in.NodeId)
	err := r.fs.RenameAs(ctx, r.callerOf(&in.InHeader), dir, oldName, meta.Ino(in.Newdir), newName, in.Flags)
	if err != nil {
		return err
	}
	r.overlays.add(dir, &r.refs)
	return nil
}

// IsOverlayUpper reports whether an overlay may have its upper directory on this mount.
func (s *Server) IsOverlayUpper() bool {
	o := &s.raw.overlays
	o.mu.Lock()
	defer o.mu.Unlock()
	o.prune(&s.raw.refs)
	return len(o.dirs) > 0
}
