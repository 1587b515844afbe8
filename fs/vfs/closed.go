package vfs

import (
	"cmp"
	"context"
)

// WriteThrough makes every close flush its file at once, until the caller calls end.
func (f *FS) WriteThrough() (end func()) {
	f.delayedFlushes.writeThroughCallers.Add(1)
	return func() { f.delayedFlushes.writeThroughCallers.Add(-1) }
}

// LogClosed returns when the log has all changes that were answered before the call, apart from the bytes of files that
// have not been closed since. It ends no delegation.
func (f *FS) LogClosed(ctx context.Context) error {
	if f.delegations == nil {
		return nil // every close has committed its file
	}

	var pendingNodes []*node
	for _, n := range f.files.pinAll() {
		// It takes the node's lock, so a close that has missed WriteThrough has its slot by now.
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
