package checkpoint

import (
	"context"

	"dfs/blockstore/disk"
)

// A rollback of the system, or a restored backup, replaces the data directory but not the further disks. Their copies
// of the checkpoint then prove the loss, and have the names of the lost files.

// RollbackDir returns a directory on a further disk with metadata that the state has lost, or "". It does so until a
// person removes that directory.
func (sv *Saver) RollbackDir() string {
	if dir := sv.copies.rollbackDir.Load(); dir != nil {
		return *dir
	}
	return ""
}

// lostEntriesPredicate returns a function that reports whether a copy has entries that the data directory has lost. The
// log uses their indexes again, so the copy of an earlier run is compared with the log's end at the start.
// extraDiskCopyTracker.mu is held.
func (sv *Saver) lostEntriesPredicate() func(Header) bool {
	applied := sv.Applied()
	firstTaken := sv.copies.firstCopyTime
	return func(h Header) bool {
		ofEarlierRun := firstTaken == 0 || h.Taken < firstTaken
		return h.Index > applied ||
			(ofEarlierRun && h.Owner == sv.opts.Owner && sv.logEndAtOpen > 0 && h.Index > sv.logEndAtOpen)
	}
}

// findRollbackDir updates c.rollbackDir, and reports a new finding.
func (sv *Saver) findRollbackDir(ctx context.Context, d CopyTargetDisk, c *extraDiskCopyStatus) error {
	var keptDir string
	if err := d.Use(ctx, func() error {
		if dirs := disk.QuarantineDirs(d.Dir()); len(dirs) > 0 {
			keptDir = dirs[len(dirs)-1]
		}
		return nil
	}); err != nil {
		return err
	}
	if keptDir != "" && c.rollbackDir == "" {
		sv.opts.OnRollback(keptDir)
	}
	c.rollbackDir = keptDir
	return nil
}
