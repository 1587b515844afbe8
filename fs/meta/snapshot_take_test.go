package meta

import (
	"fmt"
	"testing"

	"dfs/net/fault"
)

func TestUserSnapshotsAreLimitedByOwnerAndCount(t *testing.T) {
	d := newDriveForSnapshots(t)
	createHome := func(user uint32) Ino {
		return d.mustApply(Create{Dir: Root, Name: fmt.Sprint(user), Type: Dir, UID: user}).Inode.Ino
	}

	lastHome := createHome(1000)
	d.mustApply(TakeSnapshot{Dir: lastHome, Name: "root's"})
	d.requireRefused(fault.Permission, TakeSnapshot{Dir: lastHome, Name: "root's", Replace: true, Owner: 1000})
	d.requireRefused(fault.Permission, TakeSnapshot{Dir: lastHome, Name: "new", Owner: 1})

	for user := uint32(1); user <= allUsersSnapshotsMax/UserSnapshotsMax; user++ {
		dir := createHome(user)
		for i := range UserSnapshotsMax {
			d.mustApply(TakeSnapshot{Dir: dir, Name: fmt.Sprint(i), Owner: user})
		}
		d.requireRefused(fault.TooBig, TakeSnapshot{Dir: dir, Name: "new", Replace: true, Owner: user})
		d.mustApply(TakeSnapshot{Dir: dir, Name: "0", Replace: true, Owner: user})
	}

	d.requireRefused(fault.TooBig, TakeSnapshot{Dir: lastHome, Name: "new", Owner: 1000})
	d.mustApply(TakeSnapshot{Dir: lastHome, Name: "new", Scheduled: true})
}
