package meta

import (
	"cmp"
	"math"
)

// A key has the same value in two trees if it has no version from the older tree's number on. A tree is a snapshot, or
// the present. So a comparison can skip most keys without reading them.

// snapshotOf returns the snapshot of an inode. The present counts as a snapshot after all others. ok is false if the
// history does not describe the inode's tree.
func (r *snapshotAwareReader) snapshotOf(ino Ino) (_ Snapshot, ok bool, err error) {
	if ino.slot().isSnapshot() {
		return r.snapshot(ino.slot())
	}
	_, hasOwnChanges := r.stateReader.(*WriteLayer) // those have saved no history
	return Snapshot{Number: math.MaxUint64}, ino.slot() == liveSlot && !hasOwnChanges, nil
}

// HaveSameEntries reports whether a and b are one directory in two trees, and are sure to have the same entries.
func (v *StateView) HaveSameEntries(a, b Ino) (same bool, _ error) {
	x, okA, errA := v.r.snapshotOf(a)
	y, okB, errB := v.r.snapshotOf(b)
	if !okA || !okB || LiveIno(a) != LiveIno(b) || x.excludedDirs != y.excludedDirs {
		return false, cmp.Or(errA, errB)
	}

	same = true
	prefix := historyKey(dirPrefix(LiveIno(a)))
	err := v.r.logged.Scan(prefix, prefix, func(k, _ []byte) bool {
		_, number := splitVersionKey(k)
		same = number < min(x.Number, y.Number)
		return same
	})
	return same && err == nil, err
}

// MaybeChanged returns those of the files whose inodes may differ between the trees of a and b. Both lists have live
// numbers in ascending order.
func (v *StateView) MaybeChanged(a, b Ino, files []Ino) (changed []Ino, _ error) {
	x, okA, errA := v.r.snapshotOf(a)
	y, okB, errB := v.r.snapshotOf(b)
	if !okA || !okB {
		return files, cmp.Or(errA, errB)
	}

	older := snapshotReader{v.r.logged, min(x.Number, y.Number)}
	err := older.eachInodeVersion(files, func(ino Ino, _, _ []byte) error {
		changed = append(changed, ino)
		return nil
	})
	return changed, err
}

// InTreeOf returns the number that i has in the snapshot of other, or in the present if other is live.
func (i Ino) InTreeOf(other Ino) Ino { return other.slot().inoOf(LiveIno(i)) }
