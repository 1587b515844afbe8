package vfs

import (
	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
)

// DirtyBytes returns the number of uncommitted bytes of all files.
func (f *FS) DirtyBytes() int64 { return f.dirtyBytes.Load() }

// Unflushed reports whether ino has uncommitted changes of this mount.
func (f *FS) Unflushed(ino meta.Ino) bool {
	n := f.files.pinExisting(ino)
	if n == nil {
		return false
	}
	defer f.files.unpin(n)
	return n.hasUnflushed()
}

// AnyUnflushed reports whether any file has uncommitted changes of this mount.
func (f *FS) AnyUnflushed() bool { return len(f.AllUnflushed()) > 0 }

// AllUnflushed returns the files with uncommitted changes of this mount.
func (f *FS) AllUnflushed() map[meta.Ino]bool {
	inos := map[meta.Ino]bool{}
	for _, n := range f.files.pinAll() {
		if n.hasUnflushed() {
			inos[n.ino] = true
		}
		f.files.unpin(n)
	}
	return inos
}

// InUse reports whether ino is a file that is open or has uncommitted changes, or a directory whose changes came after
// unpublished writes (write_order.go). fs/delegate ends the delegation of such an inode only if the inode itself is
// recalled. The caller may hold any mutex of the mount.
func (f *FS) InUse(ino meta.Ino) bool {
	return f.files.hasNode(ino) || f.locks.Reserved(ino) || f.writers.awaitsFlush(ino)
}

// TrackedFiles returns the files that have a node. Besides the open and unflushed ones, these are closed files that
// this mount has just created in an existing delegated directory.
func (f *FS) TrackedFiles() (inos []meta.Ino) {
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	for ino := range f.files.nodes {
		inos = append(inos, ino)
	}
	return inos
}

// NoteRefused records that the log has refused a change of ino after the program was told that it had succeeded. If ino
// is a file, its next close or fsync returns err. If it is a directory, its next fsync does. 0 stands for all files
// that are open for writing.
func (f *FS) NoteRefused(ino meta.Ino, err error) {
	if ino == 0 {
		for _, ino := range f.files.openForWriting() {
			f.NoteRefused(ino, err)
		}
		return
	}
	f.losses.Record(ino, loss.FailOnce|loss.FailDirSync, err)
}
