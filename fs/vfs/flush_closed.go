package vfs

import (
	"cmp"
	"context"
)

// WriteThrough turns delayed flushes off until the caller calls end. Meanwhile every close flushes its file at once.
func (f *FS) WriteThrough() (end func()) {
	f.delayedFlushes.writeThroughCallers.Add(1)
	return func() { f.delayedFlushes.writeThroughCallers.Add(-1) }
}

// LogClosed returns when the log has all changes for which programs were told of success before the call. Written bytes
// count only if their file has been closed since. LogClosed ends no delegation.
func (f *FS) LogClosed(ctx context.Context) error {
	if f.delegations == nil {
		return nil // every close has committed its file
	}

	var pendingNodes []*node
	for _, n := range f.files.pinAll() {
		// This takes the node's lock. So a close that began before WriteThrough has reserved the place of its commit in
		// the queue of ops by now, and WaitLogged waits for it.
		if n.hasAckedUnflushed() {
			pendingNodes = append(pendingNodes, n)
		} else {
			f.files.unpin(n)
		}
	}

	f.FlushClosed()
	err := f.delegations.WaitLogged(ctx) // this waits for most delayed flushes, which store many files together
	for _, n := range pendingNodes {
		if ctx.Err() == nil && n.hasAckedUnflushed() {
			err = cmp.Or(err, f.flushNode(ctx, n, flushOptions{skipRelease: true}))
		}
		f.files.unpin(n)
	}

	// The flushes above may only have queued their commits, so the wait is repeated.
	return cmp.Or(err, ctx.Err(), f.delegations.WaitLogged(ctx))
}

// hasAckedUnflushed reports whether n has uncommitted changes for which a close or another call has reported success.
func (n *node) hasAckedUnflushed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file.Unflushed() && (n.file.Recorded() || (n.writers == 0 && !n.file.Failing()))
}

// LogAll is LogClosed, and also commits the bytes of open files. When ctx ends, the flushes continue in the background.
func (f *FS) LogAll(ctx context.Context) error {
	flushes := []func() error{func() error { return f.LogClosed(ctx) }}
	for _, n := range f.files.pinAll() {
		defer f.files.unpin(n)
		if n.hasUnflushed() && !n.hasAckedUnflushed() {
			flushes = append(flushes, func() error {
				_ = f.flushNode(ctx, n, flushOptions{}) // the next close or fsync reports an error
				return ctx.Err()
			})
		}
	}

	return cmp.Or(inParallel(flushes), f.LogClosed(ctx))
}
