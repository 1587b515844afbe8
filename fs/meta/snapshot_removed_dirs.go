package meta

import (
	"strconv"
	"strings"

	"dfs/net/fault"
)

// The root shows the snapshots of a removed directory under a name of their own, which listings leave
// out like SnapshotsName. The directories that once protected them may be gone too, so only root and the owner of the
// removed directory may enter there.

const removedSnapshotsPrefix = SnapshotsName + "-"

// RemovedSnapshotsName returns the name in the root under which the snapshots of dir are, once dir is removed.
func RemovedSnapshotsName(dir Ino) string {
	return removedSnapshotsPrefix + strconv.FormatUint(uint64(dir), 10)
}

// IsRemovedSnapshotsName reports whether a name may lead to such snapshots. No Change says when it begins or ends to do
// so.
func IsRemovedSnapshotsName(dir Ino, name string) bool {
	return dir == Root && strings.HasPrefix(name, removedSnapshotsPrefix)
}

// closeIfRemoved closes a snapshot directory to other users if its directory is removed, and moves it into the root.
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

	// The comparison refuses a name that is no number, and other spellings of the number.
	if RemovedSnapshotsName(Ino(dir)) == name {
		if n, found, err := v.r.readInode(snapshotDirSlot.inoOf(Ino(dir))); err != nil ||
			(found && n.Parent != Ino(dir)) {
			return n, err
		}
	}
	return Inode{}, fault.New("lookup", fault.NotExist, "%q", name)
}
