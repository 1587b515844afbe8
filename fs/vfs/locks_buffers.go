package vfs

import (
	"context"

	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/loss"
)

// lockBuffers lets the lock manager flush, drop and divert written bytes, and make handles fail. locking.BufferControl
// describes its methods.
type lockBuffers struct{ fs *FS }

var _ locking.BufferControl = lockBuffers{}

// withPinnedNode calls fn with the node of ino, if there is one.
func (b lockBuffers) withPinnedNode(ino meta.Ino, fn func(*node) error) error {
	n := b.fs.files.pinExisting(ino)
	if n == nil {
		return nil
	}
	defer b.fs.files.unpin(n)
	return fn(n)
}

func (b lockBuffers) Commit(ctx context.Context, ino meta.Ino) error {
	return b.withPinnedNode(ino, func(n *node) error { return b.fs.flushNode(ctx, n, flushOptions{skipRelease: true}) })
}

func (b lockBuffers) Flush(ctx context.Context, ino meta.Ino) error {
	return b.withPinnedNode(ino, func(n *node) error { return b.fs.flushNode(ctx, n, flushOptions{}) })
}

// Publish does not wait for the queued ops of a clean file, because an unlock must work without a lease. Another mount
// recalls such a file, and FlushSection logs the changes under an exclusive lock.
func (b lockBuffers) Publish(ctx context.Context, ino meta.Ino) error {
	if !b.fs.bufferOf(ino).isDirty {
		return nil
	}
	return b.fs.barrier(ctx, flushScope{files: []meta.Ino{ino}, withStuck: true}, visible)
}

func (b lockBuffers) FlushSection(ctx context.Context, locked meta.Ino, section locking.CriticalSection) error {
	return b.fs.flushSection(ctx, locked, section)
}

func (b lockBuffers) Background(ino meta.Ino, fn func(context.Context)) {
	n := b.fs.files.pin(ino)
	defer b.fs.files.unpin(n)
	b.fs.runInBackground(n, fn)
}

// DropUnclosed records the loss while the node is locked, so that no fsync succeeds after the bytes are gone.
func (b lockBuffers) DropUnclosed(ino meta.Ino) {
	f := b.fs
	n := f.files.pinExisting(ino)
	if n == nil {
		return
	}
	defer f.files.unpin(n)

	f.lockNode(n)
	if !n.file.Unclosed() {
		f.unlockNode(n)
		return
	}

	// Bytes of an earlier, successful close must not be dropped, so such a file's changes go into a conflict copy.
	hasClosed := n.file.Recorded()
	if hasClosed {
		n.file.MarkOvertaken()
	} else {
		n.file.LoseLocks(locking.RevokedError(ino))
	}
	f.losses.Record(ino, loss.FailNextSync, nil)
	n.flushProgress.Send()
	f.unlockNode(n)

	f.breakHandles(ino)
	if !hasClosed {
		f.reportDropped(ino, "the locks under which they were written have ended")
	}
}

func (b lockBuffers) DivertUnflushed(ino meta.Ino) {
	b.fs.files.withNode(ino, func(n *node) { n.file.MarkOvertaken() })
}

func (b lockBuffers) DivertUnclosed(ino meta.Ino) {
	b.fs.files.withNode(ino, func(n *node) {
		if n.file.Unclosed() {
			n.file.MarkOvertaken()
		}
	})
}

func (b lockBuffers) FailHandles(ids []Handle) { b.fs.files.failHandles(ids) }

func (b lockBuffers) FailFile(ino meta.Ino) {
	b.fs.losses.Record(ino, loss.FailForGood, nil)
}

func (b lockBuffers) CloseOrphan(id Handle) { b.fs.Release(id) }
