package vfs

import (
	"context"

	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/loss"
)

// lockBuffers carries out the lock manager's decisions about written bytes. Its interface describes the
// methods.
type lockBuffers struct{ fs *FS }

var _ locking.BufferControl = lockBuffers{}

// withPinnedNode calls fn with the node of ino, if there is one.
func (d lockBuffers) withPinnedNode(ino meta.Ino, fn func(*node) error) error {
	n := d.fs.files.pinExisting(ino)
	if n == nil {
		return nil
	}
	defer d.fs.files.unpin(n)
	return fn(n)
}

func (d lockBuffers) Commit(ctx context.Context, ino meta.Ino) error {
	return d.withPinnedNode(ino, func(n *node) error { return d.fs.flushNode(ctx, n, flushOptions{skipRelease: true}) })
}

func (d lockBuffers) Flush(ctx context.Context, ino meta.Ino) error {
	return d.withPinnedNode(ino, func(n *node) error { return d.fs.flushNode(ctx, n, flushOptions{}) })
}

func (d lockBuffers) Publish(ctx context.Context, ino meta.Ino) error {
	return d.withPinnedNode(ino, func(n *node) error { return d.fs.publish(ctx, n) })
}

func (d lockBuffers) TryPublish(ctx context.Context, ino meta.Ino) {
	d.fs.tryPublish(ctx, ino)
}

func (d lockBuffers) Background(ino meta.Ino, fn func(context.Context)) {
	n := d.fs.files.pin(ino)
	defer d.fs.files.unpin(n)
	d.fs.runInBackground(n, fn)
}

func (d lockBuffers) DropUnclosed(ino meta.Ino) {
	f := d.fs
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

func (d lockBuffers) DivertUnflushed(ino meta.Ino) {
	d.fs.files.withNode(ino, func(n *node) { n.file.MarkOvertaken() })
}

func (d lockBuffers) DivertUnclosed(ino meta.Ino) {
	d.fs.files.withNode(ino, func(n *node) {
		if n.file.Unclosed() {
			n.file.MarkOvertaken()
		}
	})
}

func (d lockBuffers) FailHandles(ids []Handle) { d.fs.files.failHandles(ids) }

func (d lockBuffers) FailFile(ino meta.Ino) {
	d.fs.losses.Record(ino, loss.FailForGood, nil)
}

func (d lockBuffers) CloseOrphan(id Handle) { d.fs.Release(id) }
