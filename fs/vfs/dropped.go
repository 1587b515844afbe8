package vfs

import (
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
)

// Losses counts the losses of bytes and locks since the start of this daemon, and the failed flushes of files that a
// task may have had open.
func (f *FS) Losses() uint64 { return f.losses.Count() + f.files.failedHandles.Load() }

// failLostWrites tells programs that written bytes of ino are lost: its open handles and its next fsync fail. If a node
// drops the bytes, record loss.FailNextSync before it is unlocked, and then call breakHandles.
func (f *FS) failLostWrites(ino meta.Ino) {
	f.losses.Record(ino, loss.FailNextSync, nil)
	f.breakHandles(ino)
}

// reportDropped tells people that accepted bytes of ino are lost. The caller holds no lock.
func (f *FS) reportDropped(ino meta.Ino, why string) {
	f.opts.Log.Error("bytes dropped: "+why, "ino", ino)
	var name string
	f.files.withNode(ino, func(n *node) {
		if known := n.lastName.Load(); known != nil {
			name = known.Name
		}
	})
	if f.opts.Dropped != nil {
		f.opts.Dropped(ino, name, why)
	}
}

// breakHandles makes the open handles of ino fail for good. The caller holds no lock.
func (f *FS) breakHandles(ino meta.Ino) {
	f.locks.WritesLost(ino)
	f.losses.Record(ino, loss.FailForGood, nil)
}

// failIfOpenForWrite is called when bytes of ino have gone into a conflict copy. For a program that is still writing
// the file, they are lost.
func (f *FS) failIfOpenForWrite(ino meta.Ino) {
	f.losses.Record(ino, loss.Pages, nil)
	if slices.Contains(f.files.openForWriting(), ino) {
		f.failLostWrites(ino)
	}
}

// recordLossesAtStop records the loss of the bytes that the last flush of a daemon has left.
func (f *FS) recordLossesAtStop() {
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		if n.file.AtRisk() {
			f.losses.Record(n.ino, loss.FailNextSync, nil)
		}
		n.mu.Unlock()
		f.files.unpin(n)
	}
}

// openLosses returns the losses that earlier daemons have not reported.
func openLosses(opts *Options) *loss.Tracker {
	if opts.Journal == nil {
		return loss.New(opts.Ledger, nil, func(meta.Ino, bool) {})
	}
	stored, err := opts.Journal.Dropped(time.Now().Add(-opts.Boot()))
	if err != nil {
		opts.Log.Warn("cannot list the files that have lost bytes", "err", err)
	}
	return loss.New(opts.Ledger, stored, func(ino meta.Ino, unreported bool) {
		if err := opts.Journal.MarkDropped(uint64(ino), unreported); err != nil {
			opts.Log.Warn("cannot store whether a file has lost bytes", "ino", ino, "err", err)
		}
	})
}
