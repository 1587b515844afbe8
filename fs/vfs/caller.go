package vfs

import (
	"cmp"
	"context"

	"dfs/fs/history/trash/origin"
	"dfs/fs/meta"
)

// ThreadContext is the context of a call whose thread is known.
type ThreadContext interface{ Thread() uint32 }

// threadOf returns the thread that has made a request, or 0 if it is unknown.
func threadOf(ctx context.Context) uint32 {
	if r, ok := ctx.(ThreadContext); ok {
		return r.Thread()
	}
	return 0
}

// ActorContext is the context of a call whose user is known. A context that is derived from it has no user, so that
// later work of the mount is not taken for that user's.
type ActorContext interface{ Actor() meta.Actor }

type actorContext struct {
	context.Context
	actor meta.Actor
}

func (c actorContext) Actor() meta.Actor { return c.actor }

// WithActor returns the context for a call that removes or replaces a file for a user. The trash records that user.
func WithActor(ctx context.Context, actor meta.Actor) context.Context {
	return actorContext{ctx, actor}
}

// actorOf returns the user that the trash records for a call. It returns 0 if the user is unknown, or if the calling
// thread acts for a guest.
func (f *FS) actorOf(ctx context.Context) meta.Actor {
	c, ok := ctx.(ActorContext)
	if !ok {
		return 0
	}
	if thread := threadOf(ctx); thread != 0 && f.removalTracker.ServesGuest(thread) {
		return 0
	}
	return c.Actor()
}

// beginRemoval returns the origin that the trash records for a name that the caller is about to remove. The caller must
// pass the result of the removal to done. See origin.RemovalTracker.NoteRemoval.
func (f *FS) beginRemoval(ctx context.Context, name origin.RemovedName) (o meta.RemovalOrigin, done func(error)) {
	name.Way = func() []meta.Ino { return f.ancestorsOf(name.Dir) }
	return f.removalTracker.NoteRemoval(threadOf(ctx), name)
}

// inoOf returns the inode of a name in the newest state, or 0.
func (f *FS) inoOf(dir meta.Ino, name string) (ino meta.Ino) {
	_ = f.withNewest(func(v meta.View) error { // the op reports errors
		st, err := v.Lookup(dir, name)
		ino = st.Ino
		return err
	})
	return ino
}

// ancestorsOf returns dir and the directories above it, nearest first, and at most 32.
func (f *FS) ancestorsOf(dir meta.Ino) []meta.Ino {
	const depthMax = 32
	dirs := []meta.Ino{dir}
	_ = f.withNewest(func(v meta.View) error { // the op reports errors
		for dir != meta.Root && len(dirs) < depthMax {
			st, err := v.Stat(dir)
			if err != nil {
				return err
			}
			dir, dirs = st.Parent, append(dirs, st.Parent)
		}
		return nil
	})
	return dirs
}

// callerOf returns the process that has made a request. If the kernel names no thread, as for mapped pages, it returns
// fallback.
func (f *FS) callerOf(ctx context.Context, fallback uint32) uint32 {
	thread := threadOf(ctx)
	if thread == 0 || thread == fallback {
		return fallback
	}
	return cmp.Or(f.removalTracker.ProcessOf(thread), thread)
}
