package meta

import (
	"cmp"
	"math"
)

// This file lets a diff of two trees skip most keys without reading them. A tree is a snapshot, or the present. A key
// has the same value in both trees if the history has no version of it from the older tree's number on.

// snapshotOf returns the snapshot to which an inode belongs. For a live inode it returns a snapshot with the highest
// possible number, which stands for the present. ok is false if the history does not record all changes of that tree.
func (r *snapshotAwareReader) snapshotOf(ino Ino) (_ Snapshot, ok bool, err error) {
	if ino.slot().isSnapshot() {
		return r.snapshot(ino.slot())
	}
	_, hasOwnChanges := r.stateReader.(*WriteLayer) // a mount's overlay saves no history
	return Snapshot{Number: math.MaxUint64}, ino.slot() == liveSlot && !hasOwnChanges, nil
}

// HaveSameEntries reports whether a and b are the same directory in two trees, and are sure to have the same entries.
// After false, the entries may still be equal.
func (v *StateView) HaveSameEntries(a, b Ino) (same bool, _ error) {
	x, okA, errA := v.r.snapshotOf(a)
	y, okB, errB := v.r.snapshotOf(b)
	// An excluded directory has no entry in its snapshot, although the history shows no change.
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

// MaybeChanged returns those of the files whose inodes may differ between the tree of a and the tree of b. files and
// the result have live inode numbers, in ascending order.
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
