package vfs

import (
	"sync"

	"dfs/fs/meta"
)

// Dirty returns the number of uncommitted bytes of all files.
func (f *FS) Dirty() int64 { return f.dirty.Load() }

// Unflushed reports whether ino has uncommitted changes of this mount.
func (f *FS) Unflushed(ino meta.Ino) bool {
	n := f.files.pinExisting(ino)
	if n == nil {
		return false
	}
	defer f.files.unpin(n)
	return n.unflushed()
}

// AnyUnflushed reports whether any file has uncommitted changes of this mount.
func (f *FS) AnyUnflushed() bool { return len(f.AllUnflushed()) > 0 }

// AllUnflushed returns the files with uncommitted changes of this mount.
func (f *FS) AllUnflushed() map[meta.Ino]bool {
	inos := map[meta.Ino]bool{}
	for _, n := range f.files.pinAll() {
		if n.unflushed() {
			inos[n.ino] = true
		}
		f.files.unpin(n)
	}
	return inos
}

// InUse reports whether ino is open or has uncommitted changes. fs/delegate ends the delegation of such a file only if
// the file itself is recalled.
func (f *FS) InUse(ino meta.Ino) bool {
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	return f.files.nodes[ino] != nil || f.reserved.has(ino)
}

// Tracked returns the files for which this mount keeps a state. Besides the open ones, these are closed files that it
// has just created in an existing delegated directory.
func (f *FS) Tracked() (inos []meta.Ino) {
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	for ino := range f.files.nodes {
		inos = append(inos, ino)
	}
	return inos
}

// Refused is called when the log refuses a change of ino after the program was told that it had succeeded. If ino is a
// file, its next close or fsync returns err. If it is a directory, its next fsync does. 0 stands for all open files.
func (f *FS) Refused(ino meta.Ino, err error) {
	if ino == 0 {
		for _, ino := range f.files.openForWriting() {
			f.Refused(ino, err)
		}
		return
	}
	f.refusals.add(ino, err)
	n := f.files.pinExisting(ino)
	if n == nil {
		return
	}
	f.reportError(n, err)
	f.files.unpin(n)
}

// reportError reports err to every open handle of n: the next close or fsync returns it.
func (f *FS) reportError(n *node, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.file.ReportError(err)
	f.recordFile(n)
}

const refusalsMax = 1024 // inodes; beyond that, refusals are forgotten

// refusals has the errors of refused changes until an fsync of the directory returns them. Directories have no node.
type refusals struct {
	mu   sync.Mutex
	errs map[meta.Ino]error
}

func (u *refusals) add(ino meta.Ino, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.errs == nil || len(u.errs) >= refusalsMax {
		u.errs = map[meta.Ino]error{}
	}
	u.errs[ino] = err
}

func (u *refusals) take(ino meta.Ino) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	err := u.errs[ino]
	delete(u.errs, ino)
	return err
}
