package vfs

import (
	"context"

	"dfs/fs/meta"
)

// In a tree with commit=writeback, acquired files have write-back caching like those of a new directory. This file has
// the additional rules of such trees.

// withinFlushKey marks the context of a conflict copy. A flush waits for that copy, so the copy must not wait for one.
type withinFlushKey struct{}

// hasTreeWriteBack reports whether n is in a write-back tree, and its close need not commit it.
func (f *FS) hasTreeWriteBack(n *node) bool {
	return f.hasWriteBack(n) && f.delegations.InWriteBackTree(n.ino)
}

// adoptDelegation tells the buffer of an unused file with write-back caching that the file is delegated, as its
// creation would. Appended bytes then get their offset at once, which a journal record needs, and times join the next
// commit.
func (f *FS) adoptDelegation(n *node) {
	if !f.hasTreeWriteBack(n) || !n.tryLockFlush() {
		return
	}
	defer n.unlockFlush()

	// Without handles and flushes, nothing can change the size.
	isUnused := func() bool { return n.openCount.Load() == 0 && n.file.Idle() && !n.file.Delegated() }
	n.mu.Lock()
	unused := isUnused()
	n.mu.Unlock()
	if !unused {
		return
	}

	var st meta.Inode
	err := f.withNewest(func(v meta.View) (err error) {
		st, err = v.Stat(n.ino)
		return err
	})

	// A recall or a lost lease that this check misses will find the node.
	f.lockNode(n)
	defer f.unlockNode(n)
	if err == nil && isUnused() && f.hasWriteBack(n) {
		n.file.Delegate(st.Size)
		n.adopted.Store(true)
	}
}

// LogClosedIn returns when the log has the closed files that include selects. It skips stuck bytes, or a full drive
// would not even let programs remove files.
func (f *FS) LogClosedIn(ctx context.Context, include func(meta.Ino) bool) error {
	if ctx.Value(withinFlushKey{}) != nil {
		return nil
	}
	return f.barrier(ctx, flushScope{files: f.closedFiles(include)}, inLog)
}

// LogForTasks returns when the log has the closed files of write-back trees, and all queued ops. It fails while closed
// bytes that a task may have written there are stuck.
func (f *FS) LogForTasks(ctx context.Context) error {
	return f.logWriteBack(ctx, func(ino meta.Ino) bool { return f.writers.authors(ino).MayBeTask() })
}

// logWriteBack returns when the log has the closed files of write-back trees, and all queued ops. It fails if such a
// file is stuck, and matters to the caller.
func (f *FS) logWriteBack(ctx context.Context, matters func(meta.Ino) bool) error {
	scope := flushScope{files: f.closedFiles(f.delegations.InWriteBackTree), allOps: true}
	if err := f.barrier(ctx, scope, inLog); err != nil || f.stuckBytes.Load() == 0 {
		return err
	}

	for _, n := range f.files.pinAll() {
		defer f.files.unpin(n)
		n.mu.Lock()
		stuck := n.file.Stuck() && n.file.Recorded()
		err := n.file.LastError()
		n.mu.Unlock()
		if stuck && f.delegations.InWriteBackTree(n.ino) && matters(n.ino) {
			return err
		}
	}
	return nil
}

// mayBeBelow reports whether the first name of a file is in the tree of dir, or cannot be read.
func (f *FS) mayBeBelow(file, dir meta.Ino) (below bool) {
	err := f.withNewest(func(v meta.View) error {
		st, err := v.Stat(file)
		for at := st.FirstDir(); err == nil && at != 0; at = st.Parent {
			if below = at == dir; below || at == meta.Root {
				break
			}
			st, err = v.Stat(at)
		}
		return err
	})
	return below || err != nil
}

// flushBeforeLink flushes a file with write-back caching before it gets another name. git names its objects in that
// way, and an empty object damages the repository. The slot of a delayed flush is not enough, because it can expire.
func (f *FS) flushBeforeLink(ctx context.Context, ino meta.Ino) error {
	n := f.files.pinExisting(ino)
	if n == nil {
		return nil
	}
	defer f.files.unpin(n)
	if !n.hasUnflushed() || !f.hasTreeWriteBack(n) {
		return nil
	}
	return f.flushNode(ctx, n, flushOptions{sync: true, skipRelease: true})
}

// flushBeforeWrite flushes a closed file with write-back caching if names have changed since its close. New bytes would
// otherwise join its commit, whose slot precedes those names. git's reflog could then name an object that is lost.
func (f *FS) flushBeforeWrite(ctx context.Context, n *node) error {
	if f.delegations == nil || !n.hasAckedUnflushed() || !f.delegations.SlotPrecedesNames(n.ino) ||
		!f.hasTreeWriteBack(n) {
		return nil
	}
	return f.flushNode(ctx, n, flushOptions{sync: true, skipRelease: true})
}

// rightsNeedOp reports whether a change of the mode or owner of n must not wait for the file's next commit. It may take
// access away, and fs/delegate then makes the caller wait for the log. That also holds for a file that has lost
// write-back caching since its open, because its buffer would still accept the change.
func (f *FS) rightsNeedOp(n *node) bool {
	if f.delegations == nil || n.creatorHasOpen.Load() || f.delegations.IsCreationQueued(n.ino) {
		return false
	}
	return n.adopted.Load() || f.delegations.InWriteBackTree(n.ino)
}
