package meta

import (
	"strconv"
	"strings"

	"dfs/net/fault"
)

// The snapshots of a removed directory stay reachable in the root, under a name like ".snapshots-1234". Listings leave
// that name out, like SnapshotsName. The directories that once protected these snapshots may be gone too, so only root
// and the owner of the removed directory may enter.

const removedSnapshotsPrefix = SnapshotsName + "-"

// RemovedSnapshotsName returns the name in the root that leads to the snapshots of dir, once dir is removed.
func RemovedSnapshotsName(dir Ino) string {
	return removedSnapshotsPrefix + strconv.FormatUint(uint64(dir), 10)
}

// IsRemovedSnapshotsName reports whether a name in dir has the form of a RemovedSnapshotsName. A mount must not cache
// such a name, because no Change reports when it appears or disappears.
func IsRemovedSnapshotsName(dir Ino, name string) bool {
	return dir == Root && strings.HasPrefix(name, removedSnapshotsPrefix)
}

// closeIfRemoved makes a snapshot directory private to its owner, and a child of the root, if the directory whose
// snapshots it lists is removed. It changes only the given copy of the inode.
func closeIfRemoved(r stateReader, snapshotDir *Inode) error {
	dir, _, err := getInode(r, snapshotDir.Parent)
	if err == nil && dir.Nlink == 0 {
		snapshotDir.Mode = 0o500
		snapshotDir.Parent = Root
	}
	return err
}

// snapshotDirOfRemoved returns the snapshot directory with a RemovedSnapshotsName, or fault.NotExist.
func (v *StateView) snapshotDirOfRemoved(name string) (Inode, error) {
	dir, _ := strconv.ParseUint(strings.TrimPrefix(name, removedSnapshotsPrefix), 10, slotShift)

	// The comparison refuses a name that is no number, and other spellings of the number. readInode changes Parent only
	// if the directory is removed, so the name leads nowhere before that.
	if RemovedSnapshotsName(Ino(dir)) == name {
		if n, found, err := v.r.readInode(snapshotDirSlot.inoOf(Ino(dir))); err != nil ||
			(found && n.Parent != Ino(dir)) {
			return n, err
		}
	}
	return Inode{}, fault.New("lookup", fault.NotExist, "%q", name)
}
