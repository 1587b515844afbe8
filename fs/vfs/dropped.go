package vfs

import (
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
)

// lose tells programs that written bytes of ino are lost: its open handles and its next fsync fail. If a node drops the
// bytes, record loss.NextSync before it is unlocked, and then call breakHandles.
func (f *FS) lose(ino meta.Ino) {
	f.losses.Record(ino, loss.NextSync, nil)
	f.breakHandles(ino)
}

// reportDropped tells people that accepted bytes of ino are lost. The caller holds no lock.
func (f *FS) reportDropped(ino meta.Ino, why string) {
	f.o.Log.Error("bytes dropped: "+why, "ino", ino)
	var name string
	f.files.withNode(ino, func(n *node) {
		if known := n.known.Load(); known != nil {
			name = known.Name
		}
	})
	if f.o.Dropped != nil {
		f.o.Dropped(ino, name, why)
	}
}

// breakHandles makes the open handles of ino fail for good. The files of a mapped database fail together, because its
// map describes the others. The caller holds no lock.
func (f *FS) breakHandles(ino meta.Ino) {
	f.locks.fenceHolders(ino)
	for _, files := range f.locks.mappedDatabases() {
		if slices.Contains(files, ino) {
			f.locks.brokenMaps.Store(files[0], nil)
			for _, file := range files {
				f.losses.Record(file, loss.ForGood, nil)
			}
		}
	}
	f.losses.Record(ino, loss.ForGood, nil)
}

func (of *openFiles) anyBroken(ids []Handle) bool {
	return slices.ContainsFunc(ids, func(id Handle) bool {
		h, err := of.handle(id)
		return err == nil && h.loss.Broken()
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
	f.losses.Record(ino, loss.Pages, nil)
	if slices.Contains(f.files.openForWriting(), ino) {
		f.lose(ino)
	}
}

// dropAtEnd records the loss of the bytes that the last flush of a daemon has left.
func (f *FS) dropAtEnd() {
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		if n.file.AtRisk() {
			f.losses.Record(n.ino, loss.NextSync, nil)
		}
		n.mu.Unlock()
		f.files.unpin(n)
	}
}

// openLosses returns the losses that earlier daemons have not reported.
func openLosses(o *Options) *loss.Book {
	if o.Journal == nil {
		return loss.New(o.Ledger, nil, func(meta.Ino, bool) {})
	}
	stored, err := o.Journal.Dropped(time.Now().Add(-o.Boot()))
	if err != nil {
		o.Log.Warn("cannot list the files that have lost bytes", "err", err)
	}
	return loss.New(o.Ledger, stored, func(ino meta.Ino, unreported bool) {
		if err := o.Journal.MarkDropped(uint64(ino), unreported); err != nil {
			o.Log.Warn("cannot store whether a file has lost bytes", "ino", ino, "err", err)
		}
	})
}

// dropUnflushed drops the bytes that were written to a file under locks that have ended.
func (f *FS) dropUnflushed(ino meta.Ino) {
	n := f.files.pinExisting(ino)
	if n == nil {
		return
	}
	defer f.files.unpin(n)
	f.lockNode(n)
	dropped := n.file.LoseLocks(lockLost(ino))
	if dropped {
		f.losses.Record(ino, loss.NextSync, nil)
		n.progress.Send()
	}
	f.unlockNode(n)
	if dropped {
		f.breakHandles(ino)
		f.reportDropped(ino, "the locks under which they were written have ended")
	}
}
