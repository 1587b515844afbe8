package meta

import (
	"sync/atomic"

	"dfs/cluster/state"
)

// Background work follows the keys that an entry has written, not its Change. A Change leaves out whatever programs
// cannot see, and a new op could forget to fill it in.

// kindOfKey returns the kind of a key of this part (keys.go), or else 0.
func kindOfKey(k string) byte {
	if len(k) < 2 || k[0] != tag {
		return 0
	}
	return k[1]
}

// InodeOfKey returns the inode that is stored under a key, if it is such a key. An inode is also written when its map
// changes.
func InodeOfKey(k string) (ino Ino, is bool) {
	if kindOfKey(k) != 'i' {
		return 0, false
	}
	return Ino(number([]byte(k), 2)), true
}

// OrphanOfKey returns the inode that a key marks as an orphan, if it is such a key.
func OrphanOfKey(k string) (ino Ino, is bool) {
	if kindOfKey(k) != 'o' {
		return 0, false
	}
	return Ino(number([]byte(k), 2)), true
}

// IsShareKey reports whether a key counts the names of the blocks of a pack, a stripe or a clone.
func IsShareKey(k string) bool { return kindOfKey(k) == 's' }

// HistoryChanges counts the changes of the snapshots and their history. It is safe for concurrent use.
type HistoryChanges struct{ n atomic.Uint64 }

var _ state.Subscriber = (*HistoryChanges)(nil)

// Count returns a number that grows with each change, and is never 0. A view that is opened after the call has the
// counted changes.
func (h *HistoryChanges) Count() uint64 { return 1 + h.n.Load() }

// Applied implements state.Subscriber.
func (h *HistoryChanges) Applied(a state.Applied) {
	for _, k := range a.Keys {
		ino, _ := InodeOfKey(k)
		if kind := kindOfKey(k); kind == 'S' || kind == 'H' || kind == 'Y' || ino.IsShadow() {
			h.n.Add(1)
			return
		}
	}
}

// Reset implements state.Subscriber.
func (h *HistoryChanges) Reset(uint64) { h.n.Add(1) }
