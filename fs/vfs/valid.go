package vfs

import (
	"context"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// Refs counts the inodes that a kernel knows or is about to know. An inode is added before the state is read for the
// reply. So whoever changes that state afterwards waits until the kernel can be told to drop it. An inode that is in
// the reply keeps one reference; all others are dropped before the method returns.
type Refs interface {
	Add(ino meta.Ino)
	Drop(ino meta.Ino)
}

func add(r Refs, ino meta.Ino) {
	if r != nil && ino != 0 {
		r.Add(ino)
	}
}

func drop(r Refs, ino meta.Ino) {
	if r != nil && ino != 0 {
		r.Drop(ino)
	}
}

// Left turns the end of a reply's validity into a duration. Call it just before the reply is sent.
func (f *FS) Left(until time.Duration) time.Duration {
	if until == 0 {
		return 0
	}
	return max(0, until-f.o.Boot())
}

// atOnce is a context for calls that must not wait: they fail with fault.Timeout instead.
var atOnce = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// read is Coherence.Read, but returns the time at which the validity ends, or 0 for none. The result is a deadline, so
// a wait before the reply does not extend the validity.
func (f *FS) read(
	ctx context.Context, obj coherence.Object, fn func(meta.View) error,
) (until time.Duration, err error) {
	var begun time.Duration // before Read computes the validity, so that the deadline is never late
	valid, err := f.coh.Read(ctx, obj, func(v meta.View) error {
		begun = f.o.Boot()
		return fn(v)
	})
	if valid <= 0 {
		return 0, err
	}
	return begun + valid, err
}
