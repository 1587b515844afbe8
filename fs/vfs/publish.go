package vfs

import (
	"context"
	"sync"

	"dfs/fs/meta"
)

// concurrentFlushesMax limits the flushes that one call of flushEach runs at once.
const concurrentFlushesMax = 16

// publish flushes n, and returns when every mount sees its bytes. It skips a delegated file, because another mount
// recalls that before it looks. But it does flush one whose last flush has failed: on a full drive, the recall would
// not wait for those bytes.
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

// tryPublish is publish for a call after which another machine may use the file, but which must not fail because of the
// file's bytes. Only their writer gets the error. It skips stuck bytes, because another try can take long, and files in
// new directories.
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

// flushEach calls flush for each file in the background, so that the flushes outlast a caller that stops waiting. The
// channel is closed when all calls have returned.
func (f *FS) flushEach(inos []meta.Ino, flush func(context.Context, meta.Ino)) <-chan struct{} {
	done := make(chan struct{})
	f.background.run(func() {
		defer close(done)
		var flushes sync.WaitGroup
		slots := make(chan struct{}, concurrentFlushesMax)
		for _, ino := range inos {
			slots <- struct{}{}
			flushes.Go(func() {
				flush(context.Background(), ino)
				<-slots
			})
		}
		flushes.Wait()
	})
	return done
}

// publishBeforeNewName is tryPublish before a file gets a name that was free. Programs announce a finished file in that
// way. A linker writes through a memory map after its close, so nothing else has flushed its bytes yet.
func (f *FS) publishBeforeNewName(ctx context.Context, ino meta.Ino) { f.tryPublish(ctx, ino) }

// changedBesideLock reports whether n is a changed file in a new directory in which a program holds an exclusive lock.
// The close of such a file must wait for the log. The log already has the file's name or truncation, so the lock's next
// holder might otherwise find the file empty.
func (f *FS) changedBesideLock(n *node) bool {
	return f.inNewDir(n) && n.wasEdited() && f.locks.LockedBeside(n.ino)
}
