package vfs

import (
	"context"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
)

// Locks returns the manager of this mount's file locks.
func (f *FS) Locks() *locking.Manager { return f.locks }

func (f *FS) newLockManager() *locking.Manager {
	view := lockView{f}
	return locking.New(locking.Mount{
		Handles: view, Buffers: view, State: view, Sessions: view, Proposer: f.proposer, Coherence: f.coh,
		Ledger: f.o.Ledger, Log: f.o.Log,
		Apply: f.store.Apply, Barrier: f.o.Barrier, CutOff: f.o.CutOff, AwaitOldPages: f.awaitOldPages,
		Thread: threadOf, Process: f.callerOf,
		Go: f.tasks.run, Chores: f.chores,
		Now: f.o.Now, Boot: f.o.Boot, Stretch: f.o.Stretch, FlushTimeout: f.o.FlushTimeout,
	}, lockData{f}, f.o.Locks)
}

// lockView answers the lock manager's questions. Its interfaces describe the methods.
type lockView struct{ fs *FS }

var (
	_ locking.Handles  = lockView{}
	_ locking.Buffers  = lockView{}
	_ locking.State    = lockView{}
	_ locking.Sessions = lockView{}
)

func (v lockView) OpenFile(id Handle) (*locking.OpenFile, error) {
	h, err := v.fs.files.handle(id)
	return h.forLocks(), err
}

func (v lockView) OpenFilesOf(ino meta.Ino) map[Handle]*locking.OpenFile {
	return forLocks(v.fs.files.handlesOf(ino))
}

func (v lockView) Writers() map[Handle]*locking.OpenFile { return forLocks(v.fs.files.writers()) }

func forLocks(handles map[Handle]*handle) map[Handle]*locking.OpenFile {
	files := make(map[Handle]*locking.OpenFile, len(handles))
	for id, h := range handles {
		files[id] = &h.locks
	}
	return files
}

func (v lockView) Status(ino meta.Ino) (s locking.FileStatus) {
	v.fs.files.withNode(ino, func(n *node) {
		s = locking.FileStatus{
			Journaled: n.file.Recorded(), Stuck: n.file.Stuck(), WaitsForRoom: n.file.WaitsForRoom(),
			HadName: n.known.Load() != nil, Unlinked: n.nameless.Load(),
		}
	})
	return s
}

func (v lockView) BufferedSize(ino meta.Ino) int64 {
	var st meta.Inode
	v.fs.files.withNode(ino, func(n *node) { n.file.Stat(0, &st) })
	return st.Size
}

func (v lockView) DirtyFiles() (files []locking.DirtyFile) {
	for _, n := range v.fs.files.pinAll() {
		n.mu.Lock()
		if !n.file.Idle() {
			files = append(files, locking.DirtyFile{Ino: n.ino, Bytes: n.file.Cost(), Stamp: n.stamp.Clone()})
		}
		n.mu.Unlock()
		v.fs.files.unpin(n)
	}
	return files
}

func (v lockView) Newest(fn func(meta.View) error) error     { return v.fs.newest(fn) }
func (v lockView) AppliedIndex() uint64                      { return v.fs.o.Applied() }
func (v lockView) Lookup(dir meta.Ino, name string) meta.Ino { return v.fs.inoOf(dir, name) }
func (v lockView) Gone(ino meta.Ino) bool                    { return v.fs.gone(ino) }
func (v lockView) NamelessInLog(ino meta.Ino) bool           { return v.fs.namelessInLog(ino) }

func (v lockView) Session() uint64 { return v.fs.session.Load() }

func (v lockView) OwnSession(session uint64) bool {
	_, own := v.fs.sessions.Load(session)
	return own
}

func (v lockView) Delegated(ino meta.Ino) bool {
	return v.fs.delegations != nil && v.fs.delegations.Delegated(ino)
}

func (v lockView) InNewDir(ino meta.Ino) bool {
	return v.fs.delegations != nil && v.fs.delegations.InNewDir(ino)
}

func (v lockView) NewRecall(ino meta.Ino, limit time.Duration) func(context.Context, uint64) error {
	r := recaller{limit: limit}
	return func(ctx context.Context, session uint64) error {
		return r.recall(ctx, v.fs, meta.Inode{Ino: ino, DelegatedTo: session})
	}
}
