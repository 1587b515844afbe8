package vfs

import (
	"context"
	"sync/atomic"

	"dfs/net/fault"
)

// noWritersPromise is this mount's promise in the log that it has no file open for writing. Other peers then need not
// ask this mount about its open files while it sleeps. The next open for writing first takes the promise back.
type noWritersPromise struct {
	proposeLock   chan struct{} // a lock that orders the proposals
	promised      atomic.Bool   // the log may have the promise
	opensInFlight atomic.Int64  // opens for writing that may have no handle yet
}

// withLock calls fn under proposeLock, unless ctx ends first.
func (p *noWritersPromise) withLock(ctx context.Context, fn func() error) error {
	select {
	case p.proposeLock <- struct{}{}:
		defer func() { <-p.proposeLock }()
		return fn()
	case <-ctx.Done():
		return fault.WrapKind("wait for the log", fault.KindOfContext(ctx), ctx.Err())
	}
}

// PromiseNoWriters enters in the log that this mount has no file open for writing. It does nothing if a file is open
// for writing or is being opened, or if hasUnlogged reports changes that the log lacks.
func (f *FS) PromiseNoWriters(ctx context.Context, hasUnlogged func() bool) error {
	p := &f.noWriters
	return p.withLock(ctx, func() error {
		wasPromised := p.promised.Swap(true) // first, so that each open either sees it or is seen here
		if p.opensInFlight.Load() > 0 || f.hasWriter() || hasUnlogged() {
			p.promised.Store(wasPromised)
			return nil
		}
		return f.opts.SetNoWriters(ctx, true)
	})
}

// hasWriter reports whether any file is open for writing.
func (f *FS) hasWriter() bool {
	open, _ := f.BeingWritten(f.TrackedFiles())
	return len(open) > 0
}

// beginOpen announces an open, and takes the promise back if m allows writes. Unless it fails, endOpen must follow.
func (f *FS) beginOpen(ctx context.Context, m OpenMode) error {
	if !m.Write {
		return nil
	}

	p := &f.noWriters
	p.opensInFlight.Add(1)
	if !p.promised.Load() {
		return nil
	}

	f.coherence.Wake(ctx)
	err := p.withLock(ctx, func() (err error) {
		// Another open may have taken the promise back while this one waited for the lock.
		if p.promised.Load() {
			err = f.opts.SetNoWriters(ctx, false)
			p.promised.Store(err != nil)
		}
		return err
	})
	if err != nil {
		f.endOpen(m)
	}
	return err
}

// endOpen records that an open has failed or has got its handle.
func (f *FS) endOpen(m OpenMode) {
	if m.Write {
		f.noWriters.opensInFlight.Add(-1)
	}
}
