package writeback

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// LostEnd returns an error, once, if a power cut has taken bytes from the file st that this mount left unsynced.
// This mount has then outlived its session, and its programs must not go on as if the bytes were there.
func (f *File) LostEnd(st meta.Inode) error {
	known := st.TruncGen <= f.unsynced.truncGen
	f.unsynced.truncGen = max(f.unsynced.truncGen, st.TruncGen)
	if known || !st.LostEnd() || f.unsynced.Since == 0 || st.Size >= f.maxLogSize {
		return nil
	}
	return fault.New("vfs flush", fault.Damaged, "a power cut has taken the unsynced end of inode %d", f.Ino)
}

// unsyncedState says whether peers have bytes of the file that they have not synced.
type unsyncedState struct {
	Unsynced
	commits  uint64 // number of commits that left unsynced bytes
	truncGen uint64 // the newest Inode.TruncGen that LostEnd has seen
}

// Earlier returns the earlier of two timestamps (see vfs.Syncer.Moment). It ignores an argument that is 0.
func Earlier(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// LeaveUnsynced records a commit whose bytes the peers have not synced yet.
func (f *File) LeaveUnsynced(left Unsynced) {
	f.unsynced.Unsynced = Unsynced{Union(f.unsynced.At, left.At), Earlier(f.unsynced.Since, left.Since)}
	f.unsynced.commits++
}

// Unsynced returns where this mount has left unsynced bytes of the file. It also returns the number of commits that
// have left such bytes. A caller that syncs the file passes this number to File.Synced afterwards.
func (f *File) Unsynced() (left Unsynced, commits uint64) {
	return f.unsynced.Unsynced, f.unsynced.commits
}

// IsSynced reports whether this mount has synced the whole file since its last change. dataGen is the file's
// Inode.DataGen.
func (f *File) IsSynced(dataGen uint64) bool { return f.synced == dataGen && dataGen != 0 }

// Synced records a finished sync of the whole file. Both arguments are from before the sync: the file's Inode.DataGen,
// and the number of commits that File.Unsynced returned. Synced returns false if another commit has left unsynced bytes
// meanwhile.
func (f *File) Synced(dataGen, commits uint64) bool {
	f.synced = max(f.synced, dataGen)
	if f.unsynced.commits != commits {
		return false
	}
	f.unsynced.Unsynced = Unsynced{}
	return true
}

// Unsynced has the locations of unsynced extents, and a timestamp (vfs.Syncer.Moment) from before they were stored.
type Unsynced struct {
	At    []placement.Location
	Since uint64 // 0: there are none
}

// Outcome is the result of a sync. Failed lists the peers that did not sync. Restarted lists the peers that have
// restarted since they got the bytes; such a peer reports success even if it has lost the bytes.
type Outcome struct {
	Failed, Restarted []cluster.PeerID
	AnyRestarted      bool // it is unknown which peers have restarted
}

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
		case !o.AnyRestarted && !slices.Contains(o.Restarted, p):
			return nil
		default:
			ask = append(ask, p)
		}
	}
	return ask
}

// With returns one action for the extents of s and other.
func (s Sync) With(other Sync) Sync {
	return Sync{Union(s.At, other.At), Earlier(s.Since, other.Since)}
}
