package vfs

import (
	"context"
	"errors"

	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// An open file normally outlives its last name. But the drive does not keep the open files of a mount that is away for
// long. If others delete such a file, its unflushed bytes go into a conflict copy in the owner's lost+found directory.
// Its programs get errors, because its other bytes are gone.

// lastKnownName is a name that a file had while it was open for writing, and this mount's session at that time.
type lastKnownName struct {
	meta.LastKnownFileAttrs
	session uint64
}

// rememberName records the name and owner of n, which its conflict copy needs if the file is deleted. The size is
// recorded as meta.SizeMax, which stands for an unknown one.
func (f *FS) rememberName(n *node, st meta.Inode, name string) {
	n.lastName.Store(&lastKnownName{meta.LastKnownFileAttrs{Name: name, UID: st.UID, GID: st.GID, Size: meta.SizeMax},
		f.session.Load()})
}

// refreshName is rememberName with the file's first name in v. It does nothing if the file has none.
func (f *FS) refreshName(v meta.View, n *node) {
	st, err := v.Stat(n.ino)
	if names, _, _ := v.Names(n.ino); err == nil && len(names) > 0 {
		f.rememberName(n, st, names[0].Name)
	}
}

// findMissingName records the name of a file that is open for writing, if none is known yet. That concerns inherited
// handles, and files that got their first name after the open.
func (f *FS) findMissingName(v meta.View, n *node) {
	n.mu.Lock()
	openForWrite := n.writers > 0
	n.mu.Unlock()
	if openForWrite && n.lastName.Load() == nil {
		f.refreshName(v, n)
	}
}

// awaitsDeletion reports whether the file st of n is about to be deleted although it is open here. It is neither in the
// tree nor in the trash, and the session in which its name was recorded has ended.
func (f *FS) awaitsDeletion(n *node, st meta.Inode) bool {
	lastName := n.lastName.Load()
	return st.Ino == n.ino && st.IsOrphan() && lastName != nil && lastName.session != f.session.Load()
}

// isLateForNameless reports whether a flush has late bytes of a file that others have removed or replaced. The log
// takes them while the file is open or in the trash, but nobody would look for them there.
func (f *FS) isLateForNameless(run *flushRun) bool {
	run.node.mu.Lock()
	late := run.flush.Late() && !run.flush.Promised() && !run.flush.MustDrop()
	run.node.mu.Unlock()
	return late && run.node.lastName.Load() != nil && f.lostLastName(run.node.ino)
}

// lostLastName reports whether a file is gone, or has no name.
func (f *FS) lostLastName(ino meta.Ino) (nameless bool) {
	_ = f.withNewest(func(v meta.View) error { // after other errors the file counts as named
		st, err := v.Stat(ino)
		nameless = errors.Is(err, fault.NotExist) || (err == nil && st.Nlink == 0)
		return err
	})
	return nameless
}

// namelessInLog reports whether the log has a file, but without a name. The newest view hides that while a commit of
// the file is queued.
func (f *FS) namelessInLog(ino meta.Ino) (nameless bool) {
	_ = f.withNewest(func(withQueue meta.View) error { // after an error the file counts as named
		v, err := f.store.At(withQueue.Index())
		if err != nil {
			return err
		}
		defer v.Close()
		st, err := v.Stat(ino)
		nameless = err == nil && st.Nlink == 0
		return err
	})
	return nameless
}

// copyUnclosed puts the bytes of a flush into a conflict copy if no close has confirmed them. It does so at most once
// for each flush. With an error it also returns the unfinished copy. If deleted is true, the file's other bytes are
// gone or soon will be, so its handles fail.
func (f *FS) copyUnclosed(ctx context.Context, run *flushRun, deleted bool) (*conflictCopy, error) {
	var r writeback.Changes
	run.node.mu.Lock()
	if !run.flush.Promised() {
		r = run.node.file.Changes(run.flush, 0)
	}
	run.node.mu.Unlock()
	if !r.HasBytes() || run.unclosedBytesCopied {
		return nil, nil
	}

	if deleted {
		f.breakHandles(run.node.ino)
	}

	c := f.newConflictCopy(r)
	if known := run.node.lastName.Load(); known != nil {
		c.original = known.LastKnownFileAttrs
	}
	err := f.makeConflictCopy(ctx, c)
	run.unclosedBytesCopied = err == nil
	return c, err
}
