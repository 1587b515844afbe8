package vfs

import (
	"context"

	"dfs/fs/meta"
)

// publish flushes the file and returns when every mount sees the bytes. It does nothing for a delegated file,
// unless a flush has failed: a recall on a full drive would not wait for those bytes.
func (f *FS) publish(ctx context.Context, n *node) error {
	n.mu.Lock()
	_, unreleased := n.file.Unreleased()
	uncommitted := n.file.Unflushed() || unreleased != 0
	delegated := n.file.Delegated() && !n.file.Failing()
	n.mu.Unlock()
	if !uncommitted || (delegated && (f.delegations == nil || f.delegations.Delegated(n.ino))) {
		return nil
	}
	return f.flushNode(ctx, n, flushOptions{})
}

// tryPublish is publish for a call that may hand the file over to another machine, but must not fail because of its
// bytes. Their writer gets the error. Stuck bytes are not tried again, because that can take long.
func (f *FS) tryPublish(ctx context.Context, ino meta.Ino) {
	n := f.files.pinExisting(ino)
	if n == nil {
		return
	}
	defer f.files.unpin(n)
	if !n.isStuck() && !f.inNewDir(n) {
		_ = f.publish(ctx, n)
	}
}

// publishBeforeNewName is tryPublish before a file gets a name that was free. Programs announce a finished file in that
// way. A linker writes through a memory map after its close, so nothing else has flushed its bytes yet.
func (f *FS) publishBeforeNewName(ctx context.Context, ino meta.Ino) { f.tryPublish(ctx, ino) }

// changedBesideLock reports whether n is a changed file in a new directory that has an exclusively locked file. The log
// has its truncation or its name already. So after an early answer to its close, the lock's next holder might find it
// empty.
func (f *FS) changedBesideLock(n *node) bool {
	return f.inNewDir(n) && n.wasEdited() && f.locks.LockedBeside(n.ino)
}
