package writeback

import (
	"slices"

	"dfs/cluster"
	"dfs/cluster/placement"
)

// unsyncedState says whether peers have bytes of the file that they have not synced.
type unsyncedState struct {
	since   uint64 // moment before they were placed; 0: there are none
	commits uint64 // number of commits that left unsynced bytes
}

// Earlier returns the earlier of two moments (see vfs.Syncer.Moment). It ignores an argument that is 0.
func Earlier(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// LeaveUnsynced records that peers have had unsynced bytes of the file since a moment.
func (f *File) LeaveUnsynced(since uint64) {
	f.unsynced.since = Earlier(f.unsynced.since, since)
	f.unsynced.commits++
}

// UnsyncedSince returns the moment since which peers may have unsynced bytes of the file; 0 if they have none. The
// caller passes commits to Synced after its sync.
func (f *File) UnsyncedSince() (since, commits uint64) { return f.unsynced.since, f.unsynced.commits }

// IsSynced reports whether this mount has synced the whole file since its last change. written is the file's
// Inode.DataGen.
func (f *File) IsSynced(written uint64) bool { return f.synced == written && written != 0 }

// Synced records a finished sync of the whole file. written is the file's Inode.DataGen, and commits is the result of
// UnsyncedSince, both from before the sync. Synced returns false if another commit has left unsynced bytes meanwhile.
func (f *File) Synced(written, commits uint64) bool {
	f.synced = max(f.synced, written)
	if f.unsynced.commits != commits {
		return false
	}
	f.unsynced.since = 0
	return true
}

// Unsynced has the locations of unsynced extents, and the moment since which they are unsynced.
type Unsynced struct {
	At    []placement.Location
	Since uint64 // 0: there are none
}

// Outcome is the result of a sync. Failed lists the peers that did not sync. Restarted lists the peers that have
// restarted since they got the bytes; such a peer reports success even if it has lost the bytes.
type Outcome struct{ Failed, Restarted []cluster.PeerID }

// AllSynced reports whether all peers certainly have all bytes.
func (o Outcome) AllSynced() bool { return len(o.Failed)+len(o.Restarted) == 0 }

// PeersToCheck returns the restarted peers of l, which must be asked whether they still have the extents. It returns
// nil if another peer of l has certainly synced them.
func (o Outcome) PeersToCheck(l placement.Location) (ask []cluster.PeerID) {
	if l.Striped() { // stripes are always synced before their commit
		return nil
	}
	for _, p := range l.Peers {
		switch {
		case slices.Contains(o.Failed, p):
		case !slices.Contains(o.Restarted, p):
			return nil
		default:
			ask = append(ask, p)
		}
	}
	return ask
}
