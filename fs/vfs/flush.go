package vfs

import (
	"cmp"
	"context"
	"slices"

	"dfs/cluster/fault"
	"dfs/fs/writeback"
)

// flushOptions selects what a flush does.
type flushOptions struct {
	sync          bool // also sync to the peers' disks
	skipRelease   bool // return when the commits are applied here, without waiting for their release
	endDelegation bool // give up the delegation in the same op
}

// flushNode commits all changes of n. It returns when every mount sees them, or with how.skipRelease when they are
// applied here. Each single wait has a time limit, but the whole flush has none, because a large file takes long on a
// slow link. If ctx ends, flushNode returns fault.Canceled, but the flush continues.
func (f *FS) flushNode(ctx context.Context, n *node, h flushOptions) error {
	work := context.WithoutCancel(ctx)
	if ctx.Done() == nil {
		return f.flushNow(work, n, h)
	}
	f.mu.Lock()
	n.refs++
	f.mu.Unlock()
	done := make(chan error, 1)
	f.tasks.run(func() {
		defer f.unpin(n)
		done <- f.flushNow(work, n, h)
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fault.Because("wait for a flush", fault.EndOf(ctx), ctx.Err())
	}
}

// flushNow does the work of flushNode, in the caller's goroutine.
func (f *FS) flushNow(ctx context.Context, n *node, h flushOptions) error {
	if h.endDelegation { // first put the file locks that this mount has granted by itself into the log
		if err := f.handOverAll(ctx, n.ino); err != nil {
			return err
		}
	}
	for more := true; more; {
		if err := n.takeTurn(ctx); err != nil {
			return err
		}
		f.lockNode(n)
		last := n.file.Last()
		fl := n.file.Take(writeback.How{Sync: h.sync, EndDelegation: h.endDelegation})
		more = fl != nil && n.file.Pending()
		f.unlockNode(n)
		n.endTurn()
		var err error
		if fl != nil {
			err = f.runFlush(ctx, n, fl)
		} else if last != nil {
			err = n.waitEnded(ctx, last)
		}
		if err != nil {
			return err
		}
	}
	if h.skipRelease {
		return nil
	}
	return f.waitReleased(ctx, n)
}

// waitEnded waits until a flush that another caller carries out has ended, and returns its error.
func (n *node) waitEnded(ctx context.Context, fl *writeback.Flush) (err error) {
	wait := n.waitUntil(ctx, func() (ended bool) {
		ended, err = fl.Ended()
		return ended
	})
	return cmp.Or(wait, err)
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

// forgetReleased drops the overlays of released commits: every later view contains them.
func (f *FS) forgetReleased(n *node) {
	for {
		n.mu.Lock()
		oldest, _ := n.file.Unreleased()
		n.mu.Unlock()
		if oldest == 0 || f.proposer.Released(noWait, oldest) != nil {
			return
		}
		n.mu.Lock()
		f.merged.add(n.ino) // before the overlay is dropped: see merges
		n.file.Released(oldest)
		n.mu.Unlock()
	}
}

// flushFull starts flushes of n's full windows in the background.
func (f *FS) flushFull(n *node) {
	for n.tryTurn() {
		f.lockNode(n)
		fl := n.file.TakeFull(f.o.FileBytes)
		f.unlockNode(n)
		n.endTurn()
		if fl == nil {
			return
		}
		f.background(n, func(ctx context.Context) { _ = f.runFlush(ctx, n, fl) })
	}
}

// background runs fn, which works on n, in a goroutine of Run. Afterwards it flushes full windows of n.
func (f *FS) background(n *node, fn func(context.Context)) {
	f.mu.Lock()
	n.refs++
	f.mu.Unlock()
	f.tasks.run(func() {
		fn(context.Background())
		f.flushFull(n)
		f.unpin(n)
	})
}

// makeRoom frees buffer space for a write to n. It first flushes n, and then the files with the most buffered bytes. It
// does not wait for releases. It skips other files whose last flush failed. If the buffers of such files leave no room,
// it returns fault.NoSpace, with the error of one of them in the message.
func (f *FS) makeRoom(ctx context.Context, n *node, bytes int64) error {
	n.mu.Lock()
	own := n.file.Cost()
	n.mu.Unlock()
	if own+bytes <= f.o.FileBytes && f.dirty.Load()+bytes <= f.o.DirtyBytes {
		return nil
	}
	if err := f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil {
		return err
	}
	for f.dirty.Load()+bytes > f.o.DirtyBytes {
		before := f.dirty.Load()
		found, err := f.flushLargest(ctx)
		if err != nil {
			return err
		}
		if !found && f.dirty.Load() >= before {
			return fault.New("vfs write", fault.NoSpace, "memory is full: %d bytes wait, because flushes fail: %v",
				before, f.lastFailure())
		}
	}
	return nil
}

// flushLargest flushes the file with the most buffered bytes. If that fails, it tries the next largest, and so on. If
// all flushes fail, it returns the last error. found reports whether there was a file to flush. The freed space is not
// reserved for the caller.
func (f *FS) flushLargest(ctx context.Context) (found bool, err error) {
	nodes := f.pinAll()
	defer func() {
		for _, n := range nodes {
			f.unpin(n)
		}
	}()
	left := slices.Clone(nodes)
	for {
		i := largest(left)
		if i < 0 {
			return found, err
		}
		found = true
		if err = f.flushNode(ctx, left[i], flushOptions{skipRelease: true}); err == nil || ctx.Err() != nil {
			return found, err
		}
		left = slices.Delete(left, i, i+1)
	}
}

// lastFailure returns the error of a file whose last flush failed.
func (f *FS) lastFailure() (err error) {
	for _, n := range f.pinAll() {
		n.mu.Lock()
		if n.file.Failing() {
			_, err = n.file.Failures()
		}
		n.mu.Unlock()
		f.unpin(n)
	}
	return err
}

// largest returns the index of the node with the most bytes, or -1. It skips nodes whose last flush failed.
func largest(nodes []*node) int {
	most, cost := -1, int64(0)
	for i, n := range nodes {
		n.mu.Lock()
		if c := n.file.Cost(); c > cost && !n.file.Failing() {
			most, cost = i, c
		}
		n.mu.Unlock()
	}
	return most
}
