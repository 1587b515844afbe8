package meta

import "dfs/net/fault"

// inoSlot is bits 40 to 55 of an inode's number. It says where the inode belongs: to the live drive, to one snapshot,
// to the shadows, or to the snapshot directories. An inode of a snapshot has its live number, combined with the slot of
// that snapshot.
type inoSlot uint16

const (
	slotShift = 40

	liveSlot        inoSlot = 0
	shadowSlot      inoSlot = 0xfffe // hidden files with the bytes that only snapshots hold
	snapshotDirSlot inoSlot = 0xffff // directories named SnapshotsName; the low bits are the number of the parent
)

func (i Ino) slot() inoSlot {
	if i>>56 != 0 { // no inode, but a mark such as Striped
		return liveSlot
	}
	return inoSlot(i >> slotShift)
}

// inoOf returns the number that the live inode i has in the slot.
func (s inoSlot) inoOf(i Ino) Ino { return i | Ino(s)<<slotShift }

// isSnapshot reports whether s is in the range of slots that snapshots get.
func (s inoSlot) isSnapshot() bool { return s != liveSlot && s < shadowSlot }

// nextFree returns the first slot after s that none of the snapshots uses. Slots are used in turn, so that kernels have
// long forgotten a slot's inodes when it is used again.
func (s inoSlot) nextFree(snapshots []Snapshot) inoSlot {
	used := make(map[inoSlot]bool, len(snapshots))
	for _, x := range snapshots {
		used[x.slot] = true
		used[x.shownSlot] = true
	}
	for s++; used[s] || !s.isSnapshot(); {
		s++
	}
	return s
}

// InSnapshot reports whether i belongs to a snapshot, or is a snapshot directory. Such inodes are read-only.
func (i Ino) InSnapshot() bool { return i.slot().isSnapshot() || i.slot() == snapshotDirSlot }

// IsShadow reports whether i is a hidden file with bytes that only snapshots hold. Its Inode.Parent is the file that
// had the bytes.
func (i Ino) IsShadow() bool { return i.slot() == shadowSlot }

// LiveIno returns the number that an inode of a snapshot has, or had, in the live drive. It returns other numbers
// unchanged.
func LiveIno(i Ino) Ino {
	if i.slot().isSnapshot() {
		return i & (1<<slotShift - 1)
	}
	return i
}

// ShownIno returns the inode number that programs see. Backup programs compare it, so it stays the same when a snapshot
// is replaced, while Ino changes.
func (n *Inode) ShownIno() uint64 {
	if n.shownSlot == liveSlot {
		return uint64(n.Ino)
	}
	return uint64(n.shownSlot.inoOf(LiveIno(n.Ino)))
}

// Bare returns a copy of n that has only its type and its numbers, Ino and ShownIno.
func (n *Inode) Bare() Inode { return Inode{Ino: n.Ino, Type: n.Type, shownSlot: n.shownSlot} }

func errInSnapshot(i Ino) error {
	return fault.New("change", fault.ReadOnly, "inode %d is in a snapshot", i)
}
