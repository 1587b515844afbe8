package vfs

import (
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
)

// Losses returns how often programs have lost bytes or locks since the start of this daemon. Failed flushes count too,
// if a task may have had the file open.
func (f *FS) Losses() uint64 { return f.losses.Count() + f.files.failedHandles.Load() }

// failLostWrites tells programs that written bytes of ino are lost: its open handles and its next fsync fail. The
// caller holds no lock.
//
// Code that drops the bytes of a locked node takes the two steps itself. It records loss.FailNextSync before the
// unlock, so that no fsync succeeds in between, and calls breakHandles afterwards.
func (f *FS) failLostWrites(ino meta.Ino) {
	f.losses.Record(ino, loss.FailNextSync, nil)
	f.breakHandles(ino)
}

// reportDropped logs that accepted bytes of ino are lost, and calls Options.Dropped. The caller holds no lock.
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

// failIfOpenForWrite makes the handles of ino fail if one of them can write. Call it when bytes of ino have gone into a
// conflict copy: for a program that is still writing the file, they are lost. The kernel's pages of the file count as
// stale in any case.
func (f *FS) failIfOpenForWrite(ino meta.Ino) {
	f.losses.Record(ino, loss.Pages, nil)
	if slices.Contains(f.files.openForWriting(), ino) {
		f.failLostWrites(ino)
	}
}

// recordLossesAtStop makes the next fsync fail for each file with bytes that are neither committed nor in the journal.
// Run calls it after its last flush, because such bytes end with the daemon.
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

// openLosses returns the tracker of lost bytes. It begins with the losses that earlier daemons have not reported to a
// program yet, and stores new ones beside the journal.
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
