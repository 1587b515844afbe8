package vfs

import (
	"cmp"
	"context"
	"slices"

	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/program"
)

// This file has the scope and the target of the flush barrier for each call that orders writes between machines.
// DESIGN.md has the reasons.

// nameChange describes a call that creates, removes or moves a name.
type nameChange struct {
	dirs      []meta.Ino // whose entries change
	named     []meta.Ino // existing inodes that get a name
	removed   meta.Ino   // the inode that an rmdir or a rename removes, or 0
	isRemoval bool
}

// flushBeforeNameChange keeps a change of names from overtaking the writes that programs announce with it: those to a
// file that gets a name, and those of the caller and its ancestors. It fails only if ctx ends.
func (f *FS) flushBeforeNameChange(ctx context.Context, change nameChange) error {
	if err := f.tryBarrier(ctx, flushScope{files: change.named}, visible); err != nil {
		return err
	}

	scope := flushScope{files: f.filesOfCaller(ctx, change.removed), skipBusy: true}
	scope.files = f.planFlushes(scope, visible)
	if len(scope.files) == 0 {
		return nil
	}

	// The second check covers a recall or a snapshot that has begun meanwhile, and so has missed these files.
	if f.mayPostponeFor(change) {
		for _, ino := range scope.files {
			f.writers.postpone(ino, change.dirs, f.opts.Now())
		}
		if f.mayPostponeFor(change) {
			return nil
		}
	}
	return f.tryBarrier(ctx, scope, visible)
}

// filesOfCaller returns the files with unpublished writes of the caller or its ancestors. The removal of a directory
// reveals that it was emptied, so the files that its changes were waiting for count too.
func (f *FS) filesOfCaller(ctx context.Context, removedDir meta.Ino) []meta.Ino {
	if !f.writers.hasUnpublished() {
		return nil
	}

	caller := f.programs.Identify(threadOf(ctx))
	var doubtful []meta.Ino
	files := f.writers.selectUnpublished(func(ino meta.Ino, record *writerRecord) bool {
		closest := program.Unrelated
		for process, w := range record.writers {
			if w.wrote != 0 {
				closest = max(closest, caller.RelationTo(process))
			}
		}

		isOwn := closest == program.Own || record.dirs[removedDir] != 0
		if !isOwn && closest == program.PossiblyOwn {
			doubtful = append(doubtful, ino)
		}
		return isOwn
	})

	isBulky := func(ino meta.Ino) bool { return f.bufferOf(ino).bytes > bulkBytes }
	return append(files, slices.DeleteFunc(doubtful, isBulky)...)
}

// mayPostponeFor reports whether change is subject to write-back caching. The flush before it can then wait for the
// recall of its directories.
func (f *FS) mayPostponeFor(change nameChange) bool {
	if f.delegations == nil || f.isWriteThrough() {
		return false
	}
	for _, dir := range change.dirs {
		if !f.delegations.Delegated(dir) || (f.delegations.InOldDir(dir) && !change.isRemoval) {
			return false
		}
	}
	return true
}

// FlushBeforeRecall tries once to publish the writes that came before the changes in a delegated directory. Call it
// after the delegation is marked as ending, and before it ends.
func (f *FS) FlushBeforeRecall(dir meta.Ino) {
	if !f.writers.awaitsFlush(dir) {
		return
	}
	files := f.writers.selectUnpublished(func(_ meta.Ino, record *writerRecord) bool { return record.dirs[dir] != 0 })
	_ = f.tryBarrier(f.backgroundCtx, flushScope{files: files, skipBusy: true}, visible) // a stop flushes all files

	if f.opts.CutOff() == nil { // otherwise the delegation cannot end now, and the next recall must try again
		f.writers.forgetDir(dir)
	}
}

// flushSection tries once to log and publish the changes that an exclusive lock on the file locked may protect. These
// are all changes that its holders and their descendants have made under it, and the small write-through buffers of
// other programs. It fails only if ctx ends.
func (f *FS) flushSection(ctx context.Context, locked meta.Ino, section locking.CriticalSection) error {
	var ofOthers []meta.Ino
	files := f.writers.selectAll(func(ino meta.Ino, record *writerRecord) bool {
		isChanged := false
		for _, w := range record.writers {
			if w.changed > section.Since && (ino == locked || w.MayDescendFrom(section.Holders)) {
				return true
			}
			isChanged = isChanged || w.changed > section.Since
		}

		if isChanged {
			ofOthers = append(ofOthers, ino)
		}
		return false
	})

	for _, ino := range ofOthers {
		buffer := f.bufferOf(ino)
		if buffer.isDirty && buffer.bytes <= bulkBytes && (f.delegations == nil || !f.delegations.Delegated(ino)) {
			files = append(files, ino)
		}
	}
	return f.tryBarrier(ctx, flushScope{files: files}, visible|inLog)
}

// WriteThrough turns write-back caching off until the caller calls end. Meanwhile every close flushes its file at once,
// and no barrier postpones a flush.
func (f *FS) WriteThrough() (end func()) {
	f.writeThroughCallers.Add(1)
	return func() { f.writeThroughCallers.Add(-1) }
}

func (f *FS) isWriteThrough() bool { return f.writeThroughCallers.Load() > 0 }

// LogClosed returns when the log has all changes for which programs were told of success before the call. Written bytes
// count only if their file has been closed since, or a barrier has postponed their flush. LogClosed ends no delegation.
func (f *FS) LogClosed(ctx context.Context) error {
	postponed := f.writers.selectAll(func(_ meta.Ino, record *writerRecord) bool { return record.postponed != 0 })
	files := append(f.closedFiles(func(meta.Ino) bool { return true }), postponed...)
	slices.Sort(files)
	return f.barrier(ctx, flushScope{files: slices.Compact(files), allOps: true, withStuck: true}, inLog)
}

// LogAll is LogClosed, and also tries to commit the bytes of open files. When ctx ends, the flushes continue in the
// background.
func (f *FS) LogAll(ctx context.Context) error {
	open := f.selectNodes(func(n *node) bool { return n.hasUnflushed() && !n.hasAckedUnflushed() })
	err := inParallel([]func() error{
		func() error { return f.LogClosed(ctx) },
		func() error {
			_ = f.barrier(ctx, flushScope{files: open, withStuck: true}, visible|inLog) // a close reports errors
			return ctx.Err()
		},
	})
	return cmp.Or(err, f.LogClosed(ctx))
}

// closedFiles returns the files with uncommitted changes for which a call has reported success, if include selects
// them. It takes the lock of each node. So a close that began before WriteThrough has reserved the place of its commit
// in the queue of ops by then.
func (f *FS) closedFiles(include func(meta.Ino) bool) []meta.Ino {
	return f.selectNodes(func(n *node) bool { return n.hasAckedUnflushed() && include(n.ino) })
}

func (f *FS) selectNodes(include func(*node) bool) (inos []meta.Ino) {
	for _, n := range f.files.pinAll() {
		if include(n) {
			inos = append(inos, n.ino)
		}
		f.files.unpin(n)
	}
	return inos
}

// hasAckedUnflushed reports whether n has uncommitted changes for which a close or another call has reported success.
func (n *node) hasAckedUnflushed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file.Unflushed() && (n.file.Recorded() || (n.writers == 0 && !n.file.Failing()))
}
