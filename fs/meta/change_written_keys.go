package meta

import (
	"sync/atomic"

	"dfs/cluster/job"
	"dfs/cluster/state"
)

// Background work follows the keys that an entry has written, not its Change. A Change leaves out whatever programs
// cannot see, and a new op could forget to fill it in.

// kindOfKey returns the kind of a key of this part (state_keys.go), or else 0.
func kindOfKey(k string) byte {
	if len(k) < 2 || k[0] != tag {
		return 0
	}
	return k[1]
}

// InodeOfKey returns the inode that is stored under a key, if it is such a key. An inode is also written when its map
// changes.
func InodeOfKey(k string) (ino Ino, ok bool) {
	if kindOfKey(k) != 'i' {
		return 0, false
	}
	return Ino(uint64At([]byte(k), 2)), true
}

// OrphanOfKey returns the inode that a key marks as an orphan, if it is such a key.
func OrphanOfKey(k string) (ino Ino, ok bool) {
	if kindOfKey(k) != 'o' {
		return 0, false
	}
	return Ino(uint64At([]byte(k), 2)), true
}

// IsSnapshotKey reports whether a key is the record of a snapshot.
func IsSnapshotKey(k string) bool { return kindOfKey(k) == 'S' && len(k) > len(snapshotInfoKey) }

// IsRefCountsKey reports whether a key counts the names of the blocks of a pack, a stripe or a clone.
func IsRefCountsKey(k string) bool { return kindOfKey(k) == 's' }

// SnapshotChangeTracker follows the changes of the snapshots and their history. It is safe for concurrent use.
type SnapshotChangeTracker struct {
	Shadows job.DirtySet[Ino] // whose inodes were written

	changeCount       atomic.Uint64
	layoutChangeCount atomic.Uint64
	changedKeys       job.DirtySet[string] // of versions, and of the index of shadows
	lastIndex         atomic.Uint64        // of the last entry whose keys were added
}

var _ state.Subscriber = (*SnapshotChangeTracker)(nil)

// Count returns a number that grows with each change, and is never 0. A view that is opened after the call has the
// counted changes.
func (t *SnapshotChangeTracker) Count() uint64 { return 1 + t.changeCount.Load() }

// Layouts returns a number that grows when a file or directory gets another layout, which shadows must follow.
func (t *SnapshotChangeTracker) Layouts() uint64 { return t.layoutChangeCount.Load() }

// Applied implements state.Subscriber.
func (t *SnapshotChangeTracker) Applied(entry state.AppliedEntry) {
	changed := false
	for _, k := range entry.Keys {
		switch kind := kindOfKey(k); kind {
		case 'S':
			changed = true
		case 'H', 'Y':
			changed = true
			t.changedKeys.Add(k)
		case 'p': // a PropagateLayout lists no Change
			t.layoutChangeCount.Add(1)
		case 'i':
			if ino, _ := InodeOfKey(k); ino.IsShadow() {
				changed = true
				t.Shadows.Add(ino)
			}
		}
	}

	for _, c := range entry.Changes {
		if what, ok := c.What.(*Change); ok && what.NewLayout {
			t.layoutChangeCount.Add(1)
		}
	}

	t.lastIndex.Store(entry.Index)
	if changed {
		t.changeCount.Add(1)
	}
}

// Reset implements state.Subscriber.
func (t *SnapshotChangeTracker) Reset(uint64) {
	t.changedKeys.MarkAll()
	t.Shadows.MarkAll()
	t.layoutChangeCount.Add(1)
	t.changeCount.Add(1)
}
