package synced

import (
	"cmp"
	"slices"
	"time"
)

// This file decides which version keeps a name after Keep has given up the base. Both versions stay in any case.

// restoreGap is the longest time that a restore is believed to take from one file to the next.
const restoreGap = int64(time.Minute)

// rolledBackDriveFiles describes the files of a drive that went back. They yield their names to local versions.
type rolledBackDriveFiles struct {
	Until  int64    `json:"until"`            // their latest ctime
	Except []uint64 `json:"except,omitempty"` // the sorted inodes of the files that did not go back
}

// driveRollback has the facts that tell the drive's old files from its new ones.
type driveRollback struct {
	hasAllOfBase             bool  // the drive has all that the base knows
	lastSyncedCtime          int64 // the drive's latest ctime in the base
	restoreStart, restoreEnd int64 // of a restore, or 0. Unlike a recovery, it gives old files new ctimes
	keptMtimes               bool  // in that restore
}

// findPrecedence gets a scan of everything, and the serial number of the marker. The local folder must be the one that
// was synced. It returns nil if nothing shows that the drive went back.
func (r *syncRound) findPrecedence(top *diffItem, serial uint64) (*rolledBackDriveFiles, error) {
	marker, err := r.statMarker()
	if err != nil || (marker.Kind == Absent && r.trees[drive].Era() == r.base.era) {
		return nil, err
	}

	rollback := driveRollback{hasAllOfBase: serial >= r.base.serial}
	r.base.top.walk(".", func(_ string, n *lastSyncedTreeNode) {
		rollback.lastSyncedCtime = max(rollback.lastSyncedCtime, n.info[drive].Ctime)
	})
	var files []*diffItem
	for it := range top.subtree() {
		if it.current[drive].hasBytes() {
			files = append(files, it)
		}
	}
	if marker.Ctime > rollback.lastSyncedCtime {
		rollback.noteRestore(marker, files)
	}

	p := &rolledBackDriveFiles{Until: rollback.lastSyncedCtime}
	for _, it := range files {
		p.Until = max(p.Until, it.current[drive].Ctime)
		if rollback.isNew(it.current[drive], it.base.info[drive]) {
			p.Except = append(p.Except, it.current[drive].Ino)
		}
	}
	slices.Sort(p.Except)
	return p, nil
}

// noteRestore takes the row of ctimes that follows the marker's for the time of the restore.
func (b *driveRollback) noteRestore(marker FileInfo, files []*diffItem) {
	b.restoreStart = marker.Ctime
	b.restoreEnd = marker.Ctime
	b.keptMtimes = marker.Mtime <= b.lastSyncedCtime
	slices.SortFunc(files, func(x, y *diffItem) int {
		return cmp.Compare(x.current[drive].Ctime, y.current[drive].Ctime)
	})
	for _, it := range files {
		if ctime := it.current[drive].Ctime; ctime <= b.restoreEnd+restoreGap {
			b.restoreEnd = max(b.restoreEnd, ctime)
		}
	}
}

// isNew reports whether a file of the drive was written after the state that the base has of its path.
func (b *driveRollback) isNew(current, base FileInfo) bool {
	switch {
	case current.Size == base.Size && current.Mtime == base.Mtime:
		return false
	case b.hasAllOfBase:
		return true
	case b.restoreStart == 0:
		return current.Ctime > cmp.Or(base.Ctime, b.lastSyncedCtime)
	}
	stampedSince := b.restoreStart < current.Mtime && current.Mtime <= current.Ctime
	return current.Ctime > b.restoreEnd || (b.keptMtimes && stampedSince)
}

// keepsName reports whether the drive's side of an item keeps its name.
func (f *rolledBackDriveFiles) keepsName(it *diffItem) bool {
	onDrive := it.current[drive]
	_, excepted := slices.BinarySearch(f.Except, onDrive.Ino)
	return onDrive.Foreign || (onDrive.hasBytes() && (excepted || onDrive.Ctime > f.Until))
}

// apply turns the conflicts of a plan around, so that the drive's versions become the conflict copies.
func (f *rolledBackDriveFiles) apply(plan *syncPlan) {
	for i, s := range plan[stageCopy] {
		if s.conflict && s.item.base == absentNode && !f.keepsName(s.item) {
			plan[stageCopy][i].target = drive
			s.item.withheldPerms |= 0o077 &^ s.item.current[drive].Perm
		}
	}
	mustKeepName := func(it *diffItem) bool {
		return f.keepsName(it) || it.isBlocked() || permsDeniedOnlyOn(drive, it.current) != 0
	}
	isPrivateLocally := func(it *diffItem) bool { return permsDeniedOnlyOn(local, it.current) != 0 }
	for i, s := range plan[stageMove] {
		if s.op == opSetAside && s.item.base == absentNode && !s.item.anyBelow(mustKeepName) {
			plan[stageMove][i].target = drive
			if s.item.anyBelow(isPrivateLocally) {
				s.item.withheldPerms = 0o077 // from the whole conflict copy
			}
		}
	}
}
