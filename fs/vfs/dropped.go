package vfs

import (
	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
	"dfs/net/fault"
)

// Written bytes may be lost in a crash. They are also dropped after lost locks, and on a full drive. No program may go
// on as if they were there. So the open handles of their file break: all calls fail. And the file's next fsync fails
// through any handle, because programs like PostgreSQL open a file again to sync it.

// failNextFsync records that ino has lost bytes.
func (f *FS) failNextFsync(ino meta.Ino) {
	f.keepUnreported(ino, f.o.Ledger.Add(ledger.Entry{Kind: ledger.File, Ino: uint64(ino), Flags: unreported}))
}

func (f *FS) keepUnreported(ino meta.Ino, r *ledger.Record) {
	if _, twice := f.unreported.LoadOrStore(ino, r); twice {
		f.o.Ledger.Remove(r)
	}
}

// reportDropped returns the error for an fsync, if the file has lost bytes.
func (f *FS) reportDropped(h *handle) error {
	r, first := f.unreported.LoadAndDelete(h.n.ino)
	if first {
		f.o.Ledger.Remove(r.(*ledger.Record))
	}
	if first || h.broken.Load() {
		return bytesLost(h.n.ino)
	}
	return nil
}

func bytesLost(ino meta.Ino) error {
	return fault.New("vfs", fault.Ended, "written bytes of inode %d were lost", ino)
}
