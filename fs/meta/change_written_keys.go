package meta

import (
	"sync/atomic"

	"dfs/cluster/job"
	"dfs/cluster/state"
)

// Background work finds out what has changed from the keys that a log entry has written, and not from its Change. A
// Change leaves out whatever programs cannot see, and a new op could forget to fill it in.

// kindOfKey returns the letter that says what a key of the metadata holds (state_keys.go), or 0 for any other key.
func kindOfKey(k string) byte {
	if len(k) < 2 || k[0] != tag {
		return 0
	}
	return k[1]
}

// InodeOfKey returns the inode that is stored under k. ok is false for other kinds of keys. An inode's key is also
// written when its map changes.
func InodeOfKey(k string) (ino Ino, ok bool) {
	if kindOfKey(k) != 'i' {
		return 0, false
	}
	return Ino(uint64At([]byte(k), 2)), true
}

// OrphanOfKey returns the inode that k marks as an orphan. ok is false for other kinds of keys.
func OrphanOfKey(k string) (ino Ino, ok bool) {
	if kindOfKey(k) != 'o' {
		return 0, false
	}
	return Ino(uint64At([]byte(k), 2)), true
}

// IsSnapshotKey reports whether k holds the record of one snapshot.
func IsSnapshotKey(k string) bool { return kindOfKey(k) == 'S' && len(k) > len(snapshotInfoKey) }

// IsRefCountsKey reports whether k holds the reference counts of a pack, a stripe or a cloned extent.
func IsRefCountsKey(k string) bool { return kindOfKey(k) == 's' }

// SnapshotChangeTracker records what has changed in the snapshots and their history, so that pruning need not read all
// of it. It must be subscribed to the state, and is safe for concurrent use.
type SnapshotChangeTracker struct {
	Shadows job.DirtySet[Ino] // shadows whose inodes were written

	changeCount       atomic.Uint64
	layoutChangeCount atomic.Uint64
	changedKeys       job.DirtySet[string] // written keys of the history, the index of shadows and the tombstones
	lastIndex         atomic.Uint64        // log index of the last entry whose keys were recorded
}

var _ state.Subscriber = (*SnapshotChangeTracker)(nil)

// Count returns a number that grows with each change of the snapshots, their history or their shadows. It is never 0. A
// view that is opened after the call contains the counted changes.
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
		case 'H', 'Y', 'I':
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
