package vfs

import (
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
	"dfs/net/fault"
)

// Written bytes may be lost in a crash. They are also dropped after lost locks, and on a full drive. No program may go
// on as if they were there. So the open handles of their file break: all calls fail. And the file's next fsync fails
// through any handle, because programs like PostgreSQL open a file again to sync it.

// failNextFsync records that ino has lost bytes. Call it before the node that has dropped them is unlocked.
func (f *FS) failNextFsync(ino meta.Ino) {
	f.lostBytes.Store(true)
	f.keepUnreported(ino, f.o.Ledger.Add(ledger.Entry{Kind: ledger.File, Ino: uint64(ino), Flags: unreported}))
}

// breakHandles makes the open handles of ino fail for good. The files of a mapped database fail together, because its
// map describes the others. The caller holds no lock.
func (f *FS) breakHandles(ino meta.Ino) {
	f.locks.fenceHolders(ino)
	for _, files := range f.locks.mappedDatabases() {
		if slices.Contains(files, ino) {
			f.locks.brokenMaps.Store(files[0], nil)
			f.files.breakHandles(files...)
		}
	}
	f.files.breakHandles(ino)
}

func (of *openFiles) breakHandles(inos ...meta.Ino) {
	of.mu.Lock()
	defer of.mu.Unlock()
	for _, h := range of.handles {
		if h.n != nil && slices.Contains(inos, h.n.ino) {
			h.lost.Store(true)
			h.broken.Store(true)
			h.record.Mark(lost|broken, true)
		}
	}
}

func (of *openFiles) anyBroken(ids []Handle) bool {
	return slices.ContainsFunc(ids, func(id Handle) bool {
		h, err := of.handle(id)
		return err == nil && h.broken.Load()
	})
}

// dropUnclosed drops the unflushed bytes of files, unless a close has confirmed them. Those go into a conflict copy if
// they come too late.
func (f *FS) dropUnclosed(inos ...meta.Ino) {
	for _, ino := range inos {
		if n := f.files.pinExisting(ino); n != nil {
			n.mu.Lock()
			unclosed := n.file.AtRisk()
			n.mu.Unlock()
			if f.files.unpin(n); unclosed {
				f.dropUnflushed(ino)
			}
		}
	}
}

// dropIfOpen is called when bytes of ino have gone into a conflict copy. For a program that is still writing the file,
// they are lost.
func (f *FS) dropIfOpen(ino meta.Ino) {
	f.lostBytes.Store(true)
	if slices.Contains(f.files.openForWriting(), ino) {
		f.failNextFsync(ino)
		f.breakHandles(ino)
	}
}

// dropAtEnd records the loss of the bytes that the last flush of a daemon has left.
func (f *FS) dropAtEnd() {
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		if n.file.AtRisk() {
			f.failNextFsync(n.ino)
		}
		n.mu.Unlock()
		f.files.unpin(n)
	}
}

// loadUnreported learns of the losses that earlier mounts have not reported.
func (f *FS) loadUnreported() {
	if f.o.Journal == nil {
		return
	}
	inos, err := f.o.Journal.Dropped(time.Now().Add(-f.o.Boot()))
	if err != nil {
		f.o.Log.Warn("cannot list the files that have lost bytes", "err", err)
	}
	for _, ino := range inos {
		f.keepUnreported(meta.Ino(ino), nil)
	}
}

func (f *FS) storeUnreported(ino meta.Ino, on bool) {
	if f.o.Journal == nil {
		return
	}
	if err := f.o.Journal.MarkDropped(uint64(ino), on); err != nil {
		f.o.Log.Warn("cannot store whether a file has lost bytes", "ino", ino, "err", err)
	}
}

func (f *FS) keepUnreported(ino meta.Ino, r *ledger.Record) {
	f.storeUnreported(ino, true)
	if _, twice := f.unreported.LoadOrStore(ino, r); twice {
		f.o.Ledger.Remove(r)
	}
}

// takeUnreported reports whether ino has lost bytes of which no program has been told. The caller must tell one.
func (f *FS) takeUnreported(ino meta.Ino) bool {
	r, there := f.unreported.LoadAndDelete(ino)
	if there {
		f.o.Ledger.Remove(r.(*ledger.Record))
		f.storeUnreported(ino, false)
	}
	return there
}

// reportDropped returns the error for an fsync, if the file has lost bytes.
func (f *FS) reportDropped(h *handle) error {
	if f.takeUnreported(h.n.ino) || h.broken.Load() {
		return bytesLost(h.n.ino)
	}
	return nil
}

func bytesLost(ino meta.Ino) error {
	return fault.New("vfs", fault.Ended, "written bytes of inode %d were lost", ino)
}
