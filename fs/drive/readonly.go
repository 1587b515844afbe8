package drive

import (
	"os"

	"dfs/fs/ledger"
	"dfs/fs/mount"
	"dfs/fs/mount/fuse"
	"dfs/net/cluster"
)

// The kernel has two read-only flags: one for the file system, and one for each of its mounts. An admin's remount sets
// that of the mount, so the daemon never changes it. It marks the file system instead, and notes in the ledger that
// the mark is its own.

// MarkedBriefly reports whether the mount is marked read-only and will not stay so. That of a reader stays.
func (d *Mount) MarkedBriefly() bool {
	return d.markedReadOnly.Load() && d.Roster.Role() != cluster.Reader
}

// setReadOnly marks the drive read-only in the kernel, or removes the daemon's own mark. If the kernel refuses the
// mark, because a program has a file open for writing or this process is not root, only writes return the error.
func (d *Mount) setReadOnly(readOnly bool) {
	readOnly = readOnly || d.Roster.Role() == cluster.Reader
	if readOnly == d.markedReadOnly.Load() || d.Config.Kernel != nil || os.Geteuid() != 0 {
		return
	}

	// After an unmount, the mount point may lead to another file system.
	entry, err := mount.TopMountAt(d.Config.Mount)
	if err != nil || entry == nil || entry.Type != "fuse."+fuse.Subtype || entry.Source != d.Config.Data {
		return
	}

	// The record is written first, so that no crash leaves a mark that the next daemon takes for an admin's.
	l := d.Early.ledger()
	switch {
	case !readOnly:
		if err := mount.SetFSReadOnly(d.Config.Mount, false); err != nil {
			d.Log.Warn("the mount is still marked read-only", "err", err)
			return
		}
		for record := range l.All(ledger.ReadOnly) {
			l.Remove(record)
		}
		d.markedReadOnly.Store(false)
	case !entry.IsFSReadOnly():
		record := l.Add(ledger.RecordContent{Kind: ledger.ReadOnly})
		if err := mount.SetFSReadOnly(d.Config.Mount, true); err != nil {
			l.Remove(record)
			return
		}
		d.markedReadOnly.Store(true)
	}
}
