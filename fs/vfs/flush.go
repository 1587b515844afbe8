package vfs

import (
	"cmp"
	"context"
	"slices"

	"dfs/fs/writeback"
	"dfs/net/fault"
)

// flushOptions selects what a flush does.
type flushOptions struct {
	sync          bool // see writeback.FlushOptions
	awaited       bool // see writeback.FlushOptions
	skipRelease   bool // return when the commits are applied here, without waiting for their release
	endDelegation bool // the Commit op also ends the file's delegation
}

// flushNode commits all changes of n. It returns when every mount sees them. If opts.skipRelease is set, it returns
// earlier, when this peer has applied them. The flush as a whole has no time limit, because a large file takes long on
// a slow link; FS.doAction limits the single steps. If ctx ends, flushNode returns an error, but the flush continues in
// the background.
func (f *FS) flushNode(ctx context.Context, n *node, opts flushOptions) error {
	flushCtx := context.WithoutCancel(ctx)

	// A context that cannot end needs no goroutine.
	if ctx.Done() == nil {
		return f.flushNow(flushCtx, n, opts)
	}

	// The flush may outlive this call, so it needs a pin of its own.
	f.files.mu.Lock()
	n.pins++
	f.files.mu.Unlock()
	done := make(chan error, 1)
	f.background.run(func() {
		defer f.files.unpin(n)
		done <- f.flushNow(flushCtx, n, opts)
	})

	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fault.WrapKind("wait for a flush", fault.KindOfContext(ctx), ctx.Err())
	}
}

// flushNow does the work of flushNode, in the caller's goroutine.
func (f *FS) flushNow(ctx context.Context, n *node, opts flushOptions) error {
	if opts.endDelegation {
		// This mount may have granted locks on the file without an op. Enter them in the log before the delegation
		// ends, so that other mounts respect them.
		if err := f.locks.ReturnDelegation(ctx, n.ino); err != nil {
			return err
		}
	}

	// One flush may take only a part of the changes.
	for more := true; more; {
		if err := n.lockFlush(ctx); err != nil {
			return err
		}
		f.lockNode(n)
		flush := n.file.TakeFlush(writeback.FlushOptions{
			Sync:          opts.sync,
			Awaited:       opts.awaited,
			EndDelegation: opts.endDelegation,
		})
		newestFlush := n.expediteFlushLocked()
		more = flush != nil && n.file.Pending()
		f.unlockNode(n)
		n.unlockFlush()

		var err error

		// Even with nothing left to take, the flush of another caller may still be storing this file's bytes.
		if flush != nil {
			err = f.runFlush(ctx, n, flush)
		} else if newestFlush != nil {
			err = n.waitForFlush(ctx, newestFlush)
		}
		if err != nil {
			return err
		}
	}

	if opts.skipRelease {
		return nil
	}
	return f.waitReleased(ctx, n)
}

// expediteFlushLocked returns the newest running flush of n, or nil. A flush may wait for later ones in order to share
// their commit; this one stops doing so. The caller holds n.mu.
func (n *node) expediteFlushLocked() *writeback.Flush {
	n.flushProgress.Send()
	return n.file.ExpediteLastFlush()
}

// waitForFlush waits until a flush that another caller carries out has ended, and returns its error.
func (n *node) waitForFlush(ctx context.Context, fl *writeback.Flush) (err error) {
	waitErr := n.waitUntil(ctx, func() (ended bool) {
		ended, err = fl.Ended()
		return ended
	})
	return cmp.Or(waitErr, err)
}

// waitReleased waits until every mount sees the file's commits.
func (f *FS) waitReleased(ctx context.Context, n *node) error {
	n.mu.Lock()
	_, newest := n.file.Unreleased()
	n.mu.Unlock()
	if newest == 0 {
		return nil
	}
	if err := f.proposer.Released(ctx, newest); err != nil {
		return err
	}
	f.forgetReleased(n)
	return nil
}

// forgetReleased drops the overlays of n's commits that are released by now. An overlay keeps the bytes of a commit
// readable on this mount until the release. Afterwards every new view contains them.
func (f *FS) forgetReleased(n *node) {
	for {
		n.mu.Lock()
		oldest, _ := n.file.Unreleased()
		n.mu.Unlock()
		if oldest == 0 || f.proposer.Released(noWait, oldest) != nil {
			return
		}

		n.mu.Lock()
		// A reader with an older view would miss the bytes once the overlay is dropped. Readers check f.mergeCounts
		// after their read, and read again if it has changed.
		f.mergeCounts.increment(n.ino)
		n.file.Released(oldest)
		n.mu.Unlock()
	}
}

// flushFullWindows starts flushes of n's full windows in the background. In a new directory the first windows wait for
// the close, so that photos and songs share their syncs like small files.
func (f *FS) flushFullWindows(n *node) {
	n.mu.Lock()
	mayWaitForClose := n.file.Cost() >= writeback.WindowBytes && n.file.MayDelay()
	n.mu.Unlock()
	if mayWaitForClose && f.hasWriteBack(n) {
		return
	}

	for n.tryLockFlush() {
		f.lockNode(n)
		fl := n.file.TakeFullWindow(f.opts.FileBytes)
		if fl != nil && !f.background.isRunning() { // the writer itself carries the flush out, so no later one can come
			n.expediteFlushLocked()
		}
		f.unlockNode(n)
		n.unlockFlush()

		if fl == nil {
			return
		}
		f.runInBackground(n, func(ctx context.Context) { _ = f.runFlush(ctx, n, fl) })
	}
}

// runInBackground calls fn in a new goroutine, and keeps n pinned meanwhile. (If FS.Run is not running, it calls fn
// directly.) After fn has returned, it starts flushes of the windows of n that are full by then.
func (f *FS) runInBackground(n *node, fn func(context.Context)) {
	f.files.mu.Lock()
	n.pins++
	f.files.mu.Unlock()
	f.background.run(func() {
		fn(context.Background())
		f.flushFullWindows(n)
		f.files.unpin(n)
	})
}

// makeBufferRoom ensures that the buffers have room for a write of the given size to n. If they are too full, it
// flushes n, and then the files with the most buffered bytes. It does not wait until other mounts see these flushes.
// Other files whose last flush failed are left alone. If their buffers take up the room, makeBufferRoom returns
// fault.NoSpace, and the message quotes the error of one such file.
func (f *FS) makeBufferRoom(ctx context.Context, n *node, bytes int64) error {
	if fits, err := f.awaitWindows(ctx, n, bytes); fits || err != nil {
		return err
	}

	if err := f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil {
		return err
	}

	for f.bufferedBytes()+bytes > f.opts.DirtyBytes {
		before := f.bufferedBytes()
		found, err := f.flushLargest(ctx)
		if err != nil {
			return err
		}

		// A flush of another caller may have made room, so the write fails only if the buffers have not shrunk.
		if !found && f.bufferedBytes() >= before {
			return fault.New("vfs write", fault.NoSpace, "memory is full: %d bytes wait, because flushes fail: %v",
				before, f.lastFailure())
		}
	}
	return nil
}

// awaitWindows reports whether the buffers have room for a write to n. If the flushes of n's full windows take that
// room, it waits until they have freed enough of it, and returns their error if they fail.
func (f *FS) awaitWindows(ctx context.Context, n *node, bytes int64) (fits bool, err error) {
	for {
		n.mu.Lock()
		if f.fitsLocked(n, bytes) {
			n.mu.Unlock()
			return true, nil
		}
		progress := n.flushProgress.C()
		n.mu.Unlock()

		f.flushFullWindows(n) // each placed window makes way for another

		n.mu.Lock()
		fits = f.fitsLocked(n, bytes)
		last := n.file.StreamingFlush()
		if fits || last == nil {
			n.mu.Unlock()
			return fits, nil
		}
		if n.file.AwaitsNextWindow() {
			n.expediteFlushLocked()
		}
		n.mu.Unlock()

		if err := await(ctx, progress); err != nil {
			return false, err
		}

		n.mu.Lock()
		_, err = last.Ended()
		n.mu.Unlock()
		if err != nil {
			return false, err
		}
	}
}

// fitsLocked reports whether the buffers have room for a write to n. The caller holds n.mu.
func (f *FS) fitsLocked(n *node, bytes int64) bool {
	return n.file.Fits(bytes, writeback.BufferLimits{
		File:      f.opts.FileBytes,
		Mount:     f.opts.DirtyBytes,
		MountUsed: f.bufferedBytes(),
	})
}

// flushLargest flushes the file with the most buffered bytes. If that fails, it tries the next largest, and so on. If
// all flushes fail, it returns the last error. The result "found" reports whether there was a file to flush. The freed
// space is not reserved for the caller.
func (f *FS) flushLargest(ctx context.Context) (found bool, err error) {
	nodes := f.files.pinAll()
	defer func() {
		for _, n := range nodes {
			f.files.unpin(n)
		}
	}()

	candidates := slices.Clone(nodes)
	for {
		i := indexOfLargest(candidates)
		if i < 0 {
			return found, err
		}

		found = true
		err = f.flushNode(ctx, candidates[i], flushOptions{skipRelease: true})
		if candidates[i].waitsForRoom() { // bufferedBytes no longer counts its bytes, so there is room now
			return found, nil
		}
		if err == nil || ctx.Err() != nil {
			return found, err
		}
		candidates = slices.Delete(candidates, i, i+1)
	}
}

// lastFailure returns the error of a file whose last flush failed.
func (f *FS) lastFailure() (err error) {
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		if n.file.Failing() {
			err = n.file.LastError()
		}
		n.mu.Unlock()
		f.files.unpin(n)
	}
	return err
}

// indexOfLargest returns the index of the node with the most bytes, or -1. It skips nodes whose last flush failed.
func indexOfLargest(nodes []*node) int {
	best := -1
	cost := int64(0)
	for i, n := range nodes {
		n.mu.Lock()
		if c := n.file.Cost(); c > cost && !n.file.Failing() {
			best = i
			cost = c
		}
		n.mu.Unlock()
	}
	return best
}
