package meta

import "dfs/net/fault"

const (
	// UserSnapshotsMax is the most snapshots that one ordinary user can have.
	UserSnapshotsMax = 32
	// allUsersMax leaves room for schedules and backups. One person may command many user numbers, as for containers.
	allUsersMax = SnapshotsMax / 4
)

// checkOwner returns an error unless the owner of op may take it. snapshots has all those of the drive.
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
	case i >= 0: // the number does not grow
	case ownerCount >= UserSnapshotsMax:
		return fault.New("snapshot", fault.TooBig, "you have %d snapshots, the most for one user", ownerCount)
	case allUsersCount >= allUsersMax:
		return fault.New("snapshot", fault.TooBig, "all users together have %d snapshots", allUsersCount)
	}
	return nil
}
