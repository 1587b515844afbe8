package locking_test

import (
	"runtime"
	"slices"
	"testing"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
)

func TestLocksOfCallsEndedByACrashAreReleased(t *testing.T) {
	drive := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, drive.FS, "f")
	must(t, drive.FS.Locks().Lock(bg, h, rangeLock(1, 10, 20, true), false, nil))
	want := drive.LoggedLocks(t)[ino]

	drive.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: rangeLock(1, 0, 30, true)})
	drive.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 2, Lock: rangeLock(2, 40, 50, false)})

	if drive.Crash(t) {
		t.Fatal("the locks are lost")
	}
	for runInBackground(t, drive.FS); !slices.Equal(drive.LoggedLocks(t)[ino], want); {
		runtime.Gosched()
	}

	writeString(t, drive.FS, h, 0, "x")
	must(t, drive.FS.Flush(bg, h))
	drive.FS.Release(h)
	if len(drive.LoggedLocks(t)) > 0 {
		t.Errorf("after the close: %v", drive.LoggedLocks(t))
	}
}

func TestLocksMissingFromTheLogAreLostInACrash(t *testing.T) {
	drive := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, drive.FS, "f")
	_, other := createFile(t, drive.FS, "other")
	must(t, drive.FS.Locks().Lock(bg, h, rangeLock(1, 0, 20, true), false, nil))
	drive.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: rangeLock(1, 0, 20, false)})

	drive.Crash(t)
	_, err := drive.FS.Write(bg, h, 0, []byte("x"), false)
	requireKind(t, err, fault.Ended)
	must(t, drive.FS.Fsync(bg, other))

	drive.ApplyInFlight(t, meta.Unlock{Ino: ino, Owner: 1, From: 19, End: 20})
	if first, second := drive.Crash(t), drive.Crash(t); !first || !second {
		t.Errorf("losses: %v, %v", first, second)
	}
}

// Under a reservation, one owner has made its lock shared and another has got it. The ledger lacks the first call.
func TestInheritedReservationKeepsOneOfConflictingLocks(t *testing.T) {
	drive := vfstest.NewCrashableDrive(t)
	ino, first := createFile(t, drive.FS, "f")
	second, err := drive.FS.Open(bg, ino, readWrite)
	must(t, err)
	must(t, drive.FS.Locks().Lock(bg, first, rangeLock(1, 0, 20, true), false, nil))

	drive.ApplyInFlight(t, meta.Unlock{Ino: ino, Owner: 1, End: 20})
	must(t, drive.FS.Locks().Lock(bg, second.Handle, rangeLock(2, 0, 20, false), false, nil))
	drive.ApplyInFlight(t, meta.Unlock{Ino: ino, Owner: 2, End: 20})
	drive.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: rangeLock(lock.Reservation, 0, lock.EndOfAll, true)})

	if drive.Crash(t) {
		t.Fatal("the locks are lost")
	}

	must(t, drive.FS.PrepareHandover(bg))
	held := drive.LoggedLocks(t)[ino]
	if len(held) != 1 {
		t.Fatalf("the log has %v", held)
	}

	for owner, h := range map[uint64]vfs.Handle{1: first, 2: second.Handle} {
		if _, err := drive.FS.Write(bg, h, 0, []byte("x"), false); owner == held[0].Owner.ID {
			must(t, err)
		} else {
			requireKind(t, err, fault.Ended)
		}
	}
}
