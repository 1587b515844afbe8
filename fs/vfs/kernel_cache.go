package vfs

import (
	"context"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// KernelRefs counts the kernel's references to inodes. The daemon invalidates the kernel's cache only for inodes that
// have a reference. So an inode must be added before its state is read for a reply; otherwise a change between the read
// and the reply would be missed. A method that takes a KernelRefs adds one reference for each inode that it returns. If
// it adds further references while it works, it drops them again.
type KernelRefs interface {
	Add(ino meta.Ino)
	Drop(ino meta.Ino)
}

// addRef adds a reference to ino. It does nothing if r is nil or ino is 0, and neither does dropRef.
func addRef(r KernelRefs, ino meta.Ino) {
	if r != nil && ino != 0 {
		r.Add(ino)
	}
}

func dropRef(r KernelRefs, ino meta.Ino) {
	if r != nil && ino != 0 {
		r.Drop(ino)
	}
}

// Remaining returns how long the kernel may still cache an answer with the deadline until. Call it just before the
// reply is sent.
func (f *FS) Remaining(until time.Duration) time.Duration {
	if until == 0 {
		return 0
	}
	return max(0, until-f.opts.Boot())
}

// noWait is a context for calls that must not wait: they fail with fault.Timeout instead.
var noWait = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// readWithDeadline is like Coherence.Read, but returns a deadline for the kernel's cache in place of a duration; 0
// means no caching. With a deadline, a later wait cannot extend the time for which the reply is cached.
func (f *FS) readWithDeadline(
	ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error,
) (until time.Duration, err error) {
	var startedAt time.Duration // taken before Read computes valid, so the deadline errs on the early side
	valid, err := f.coherence.Read(ctx, obj, func(v meta.View) error {
		startedAt = f.opts.Boot()
		return fn(v)
	})
	if valid <= 0 {
		return 0, err
	}
	return startedAt + valid, err
}
