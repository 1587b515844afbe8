package meta

import (
	"strconv"
	"strings"

	"dfs/cluster/fault"
)

// The snapshots of a removed directory are strays. The root shows them under a name of their own, which listings leave
// out like SnapshotsName. The directories that once protected them may be gone too, so only root and the owner of the
// removed directory may enter there.

const strayPrefix = SnapshotsName + "-"

// StrayName returns the name in the root under which the snapshots of dir are, once dir is removed.
func StrayName(dir Ino) string { return strayPrefix + strconv.FormatUint(uint64(dir), 10) }

// IsStrayName reports whether a name may lead to strays. No Change says when it begins or ends to do so.
func IsStrayName(dir Ino, name string) bool {
	return dir == Root && strings.HasPrefix(name, strayPrefix)
}

// markStray closes a shelf to other users if its directory is removed, and moves it into the root.
func markStray(r reader, shelf *Inode) error {
	dir, _, err := getInode(r, shelf.Parent)
	if err == nil && dir.Nlink == 0 {
		shelf.Mode, shelf.Parent = 0o500, Root
	}
	return err
}

// strayShelf returns the shelf with a StrayName, or fault.NotExist.
func (v *Image) strayShelf(name string) (Inode, error) {
	dir, _ := strconv.ParseUint(strings.TrimPrefix(name, strayPrefix), 10, slotShift)
	if StrayName(Ino(dir)) == name {
		if n, there, err := v.r.inode(shelves.of(Ino(dir))); err != nil || there && n.Parent != Ino(dir) {
			return n, err
		}
	}
	return Inode{}, fault.New("lookup", fault.NotExist, "%q", name)
}
