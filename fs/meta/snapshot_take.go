package meta

import (
	"cmp"

	"dfs/net/fault"
	"dfs/net/wire"
)

// TakeSnapshot takes a snapshot of Dir. With Replace, it takes the place of a snapshot of the same name, and shows the
// same inode numbers to programs. A Scheduled snapshot leaves out the excluded directories below Dir. Result.Inode is
// the snapshot directory of Dir.
//
// Errors: fault.NotExist, NotDir, ReadOnly (Dir is in a snapshot), Exist (the name), Invalid and NameTooLong (the
// name), TooBig (the drive has SnapshotsMax, or Owner has UserSnapshotsMax), Permission (Dir or the replaced snapshot
// is not Owner's).
type TakeSnapshot struct {
	Dir       Ino
	Name      string
	Path      string // of Dir
	Time      Time
	Scheduled bool
	Replace   bool
	Owner     uint32 `json:",omitempty"` // as in Snapshot; since level.Homes
}

func (TakeSnapshot) kind() *opDescriptor { return takeSnapshotOp }

var takeSnapshotOp = registerOp(opSpec[TakeSnapshot]{
	number:   70,
	name:     "take a snapshot",
	OpTraits: OpTraits{Bookkeeping, NeedsRoom, Proposed},
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *TakeSnapshot) {
		wire.Uints(f, &o.Dir)
		wire.String(f, &o.Name, pathMax)
		wire.String(f, &o.Path, pathMax)
		wire.Ints(f, &o.Time)
		wire.Bools(f, &o.Scheduled, &o.Replace)
		if f.More(o.Owner != 0) {
			wire.Uint32s(f, &o.Owner)
		}
	},
	apply: withoutResult((*opApplier).takeSnapshot),
})

func (a *opApplier) takeSnapshot(op TakeSnapshot) error {
	if err := checkName(op.Name); err != nil {
		return err
	}

	dir, err := a.requireSnapshotRoot(op.Dir)
	if err != nil {
		return err
	}

	snapshots, err := readSnapshots(a.tx)
	if err != nil {
		return err
	}
	if err := op.checkOwner(dir, snapshots); err != nil {
		return err
	}

	s, err := a.beginSnapshotHistory(Snapshot{
		Dir:       op.Dir,
		Name:      op.Name,
		Path:      op.Path,
		Time:      op.Time,
		Scheduled: op.Scheduled,
		Owner:     op.Owner,
	}, snapshots)
	if err == nil && op.Scheduled {
		s.excludedDirs, err = excludedDirsBelow(a.tx, op.Dir)
	}
	if err != nil {
		return err
	}

	snapshotDir, err := a.loadSnapshotDir(dir, op.Time)
	if err != nil {
		return err
	}

	switch i := findSnapshot(snapshots, op.Dir, op.Name); {
	case i >= 0 && !op.Replace:
		return fault.New("snapshot", fault.Exist, "%q", op.Name)
	case i >= 0:
		s.shownSlot = snapshots[i].shownSlot
		if err := a.removeFromSnapshotDir(snapshotDir, snapshots[i], op.Time); err != nil {
			return err
		}
	case len(snapshots) >= SnapshotsMax:
		return fault.New("snapshot", fault.TooBig, "the drive has %d snapshots", len(snapshots))
	}
	return a.addToSnapshotDir(snapshotDir, s, op.Time)
}

// beginSnapshotHistory returns s with a new number and a free slot, and makes later ops save history for it. The caller
// must store s.
func (a *opApplier) beginSnapshotHistory(s Snapshot, snapshots []Snapshot) (Snapshot, error) {
	info, err := readSnapshotInfo(a.tx)
	if err != nil {
		return s, err
	}
	s.Number = info.lastNumber + 1
	s.slot = info.lastSlot.nextFree(snapshots)
	s.shownSlot = s.slot
	s.allBacklinked, err = allBacklinked(a.tx)
	info.lastNumber = s.Number
	info.lastIndex = a.proposal.Index
	info.lastSlot = s.slot
	info.newestNumber = s.Number
	return s, cmp.Or(err, a.tx.Set(snapshotInfoKey, info.encode()))
}

// addToSnapshotDir stores the Snapshot s, and its entry in the snapshot directory.
func (a *opApplier) addToSnapshotDir(snapshotDir *loadedInode, s Snapshot, now Time) error {
	entry, err := a.vacantEntry(snapshotDir, s.Name)
	if err != nil {
		return err
	}

	entry.ino = s.Root()
	entry.typ = Dir
	a.resultInode = snapshotDir
	a.countInSnapshotDir(snapshotDir, entry, 1, now)
	return cmp.Or(a.tx.Set(dentKey(snapshotDir.Ino, entry.cursor), entry.encode()),
		a.tx.Set(snapshotKey(s.slot), s.encode()))
}

// requireSnapshotRoot returns the directory ino, or an error if no snapshot of it may be taken. It does not load the
// inode into the op, because the op does not change the directory, and must not end its delegation.
func (a *opApplier) requireSnapshotRoot(ino Ino) (Inode, error) {
	counters, err := readCounters(a.tx)
	if err != nil {
		return Inode{}, err
	}
	dir, found, err := getInode(a.tx, ino)
	switch {
	case err != nil:
	case ino.slot() != liveSlot:
		err = errInSnapshot(ino)
	case !found || dir.Nlink == 0:
		err = fault.New("snapshot", fault.NotExist, "inode %d", ino)
	case dir.Type != Dir:
		err = fault.New("snapshot", fault.NotDir, "inode %d", ino)
	case counters.nextIno.slot() != liveSlot: // live numbers would collide with those in snapshots
		err = fault.New("snapshot", fault.TooBig, "the drive has used more than 2^%d inode numbers", slotShift)
	}
	return dir, err
}

const (
	// UserSnapshotsMax is the most snapshots that one ordinary user can have.
	UserSnapshotsMax = 32
	// allUsersSnapshotsMax is the most snapshots of all ordinary users together. It leaves room for schedules and
	// backups, even if one person has many user numbers, as for containers.
	allUsersSnapshotsMax = SnapshotsMax / 4
)

// checkOwner returns an error unless op.Owner may take the snapshot of dir. snapshots lists all snapshots of the drive.
func (op TakeSnapshot) checkOwner(dir Inode, snapshots []Snapshot) error {
	if op.Owner == 0 {
		return nil
	}

	ownerCount := 0
	allUsersCount := 0
	for _, s := range snapshots {
		if s.Owner != 0 {
			allUsersCount++
		}
		if s.Owner == op.Owner {
			ownerCount++
		}
	}

	switch i := findSnapshot(snapshots, op.Dir, op.Name); {
	case dir.UID != op.Owner:
		return fault.New("snapshot", fault.Permission, "the directory belongs to another user")
	case i >= 0 && op.Replace && snapshots[i].Owner != op.Owner:
		return fault.New("snapshot", fault.Permission, "you have not taken %q", op.Name)
	case i >= 0: // the name exists, so the number of snapshots does not grow
	case ownerCount >= UserSnapshotsMax:
		return fault.New("snapshot", fault.TooBig, "you have %d snapshots, the most for one user", ownerCount)
	case allUsersCount >= allUsersSnapshotsMax:
		return fault.New("snapshot", fault.TooBig, "all users together have %d snapshots", allUsersCount)
	}
	return nil
}
