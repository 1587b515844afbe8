package vfs

import (
	"context"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
)

// Locks returns the manager of this mount's file locks.
func (f *FS) Locks() *locking.Manager { return f.locks }

// newLockManager returns a lock manager that sees this FS through lockStateView, and changes it through lockBuffers.
func (f *FS) newLockManager() *locking.Manager {
	view := lockStateView{f}
	m := locking.New(locking.MountDependencies{
		HandleTable:   view,
		WriteBuffers:  view,
		StateReader:   view,
		SessionInfo:   view,
		Proposer:      f.proposer,
		Coherence:     f.coherence,
		Ledger:        f.opts.Ledger,
		Log:           f.opts.Log,
		Apply:         f.store.Apply,
		Barrier:       f.opts.Barrier,
		CutOff:        f.opts.CutOff,
		AwaitOldPages: f.awaitOldPages,
		HasOldPages:   func() bool { return isPending(f.inherited.openPagesDropped) },
		ChangeMark:    f.writers.mark,
		Thread:        threadOf,
		Process:       f.callerOf,
		Go:            f.background.run,
		Background:    f.backgroundCtx,
		Now:           f.opts.Now,
		Boot:          f.opts.Boot,
		Stretch:       f.opts.Stretch,
		FlushTimeout:  f.opts.FlushTimeout,
	}, lockBuffers{f}, f.opts.Locks)

	for id, h := range f.files.handles { // those of the last daemon
		if h.locks.IsDir {
			m.OpenDir(id, &h.locks)
		}
	}
	return m
}

// lockStateView gives the lock manager read access to handles, buffers, metadata and sessions. The interfaces in
// package locking describe its methods.
type lockStateView struct{ fs *FS }

var (
	_ locking.HandleTable  = lockStateView{}
	_ locking.WriteBuffers = lockStateView{}
	_ locking.StateReader  = lockStateView{}
	_ locking.SessionInfo  = lockStateView{}
)

func (v lockStateView) OpenFile(id Handle) (*locking.OpenFile, error) {
	h, err := v.fs.files.handle(id)
	return h.lockFile(), err
}

func (v lockStateView) OpenFilesOf(ino meta.Ino) map[Handle]*locking.OpenFile {
	return lockFilesOf(v.fs.files.handlesOf(ino))
}

func (v lockStateView) Writers() map[Handle]*locking.OpenFile {
	return lockFilesOf(v.fs.files.writers())
}

// lockFilesOf returns the parts of handles that the lock manager knows.
func lockFilesOf(handles map[Handle]*openHandle) map[Handle]*locking.OpenFile {
	files := make(map[Handle]*locking.OpenFile, len(handles))
	for id, h := range handles {
		files[id] = &h.locks
	}
	return files
}

func (v lockStateView) Status(ino meta.Ino) (s locking.WriteBufferStatus) {
	v.fs.files.withNode(ino, func(n *node) {
		s = locking.WriteBufferStatus{
			Journaled:    n.file.Recorded(),
			Stuck:        n.file.Stuck(),
			WaitsForRoom: n.file.WaitsForRoom(),
			Mappable:     n.mappable.handles > 0,
			HadName:      n.lastName.Load() != nil,
			Unlinked:     n.nameless.Load(),
		}
	})
	return s
}

func (v lockStateView) BufferedSize(ino meta.Ino) int64 {
	var st meta.Inode
	v.fs.files.withNode(ino, func(n *node) { n.file.Stat(0, &st) })
	return st.Size
}

func (v lockStateView) Newest(fn func(meta.View) error) error     { return v.fs.withNewest(fn) }
func (v lockStateView) AppliedIndex() uint64                      { return v.fs.opts.Applied() }
func (v lockStateView) Lookup(dir meta.Ino, name string) meta.Ino { return v.fs.inoOf(dir, name) }
func (v lockStateView) Gone(ino meta.Ino) bool                    { return v.fs.isGone(ino) }
func (v lockStateView) NamelessInLog(ino meta.Ino) bool           { return v.fs.namelessInLog(ino) }

func (v lockStateView) Session() uint64 { return v.fs.session.Load() }

func (v lockStateView) OwnSession(session uint64) bool {
	_, own := v.fs.sessions.Load(session)
	return own
}

func (v lockStateView) Delegated(ino meta.Ino) bool {
	return v.fs.delegations != nil && v.fs.delegations.Delegated(ino)
}

func (v lockStateView) HasWriteBack(ino meta.Ino) bool {
	return v.fs.delegations != nil && v.fs.delegations.HasWriteBack(ino)
}

func (v lockStateView) HasWriteBackByRule(ino meta.Ino) bool {
	return v.fs.delegations != nil && v.fs.delegations.HasWriteBackByRule(ino)
}

func (v lockStateView) NewRecall(ino meta.Ino, limit time.Duration) func(context.Context, uint64) error {
	r := delegationRecaller{timeout: limit}
	return func(ctx context.Context, session uint64) error {
		return r.recall(ctx, v.fs, meta.Inode{Ino: ino, DelegatedTo: session})
	}
}
