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
	d := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, d.FS, "f")
	must(t, d.FS.Locks().Lock(bg, h, rangeLock(1, 10, 20, true), false, nil))
	want := d.LoggedLocks(t)[ino]

	d.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: rangeLock(1, 0, 30, true)})
	d.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 2, Lock: rangeLock(2, 40, 50, false)})

	if d.Crash(t) {
		t.Fatal("the locks are lost")
	}
	for runInBackground(t, d.FS); !slices.Equal(d.LoggedLocks(t)[ino], want); {
		runtime.Gosched()
	}

	writeString(t, d.FS, h, 0, "x")
	must(t, d.FS.Flush(bg, h))
	d.FS.Release(h)
	if len(d.LoggedLocks(t)) > 0 {
		t.Errorf("after the close: %v", d.LoggedLocks(t))
	}
}

func TestLocksMissingFromTheLogAreLostInACrash(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, d.FS, "f")
	_, other := createFile(t, d.FS, "other")
	must(t, d.FS.Locks().Lock(bg, h, rangeLock(1, 0, 20, true), false, nil))
	d.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: rangeLock(1, 0, 20, false)})

	d.Crash(t)
	_, err := d.FS.Write(bg, h, 0, []byte("x"), false)
	requireKind(t, err, fault.Ended)
	must(t, d.FS.Fsync(bg, other))

	d.ApplyInFlight(t, meta.Unlock{Ino: ino, Owner: 1, From: 19, End: 20})
	if first, second := d.Crash(t), d.Crash(t); !first || !second {
		t.Errorf("losses: %v, %v", first, second)
	}
}

// Under a reservation, one owner has made its lock shared and another has got it. The ledger lacks the first call.
func TestInheritedReservationKeepsOneOfConflictingLocks(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, first := createFile(t, d.FS, "f")
	second, err := d.FS.Open(bg, ino, readWrite)
	must(t, err)
	must(t, d.FS.Locks().Lock(bg, first, rangeLock(1, 0, 20, true), false, nil))

	d.ApplyInFlight(t, meta.Unlock{Ino: ino, Owner: 1, End: 20})
	must(t, d.FS.Locks().Lock(bg, second.Handle, rangeLock(2, 0, 20, false), false, nil))
	d.ApplyInFlight(t, meta.Unlock{Ino: ino, Owner: 2, End: 20})
	d.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: rangeLock(lock.Reservation, 0, lock.EndOfAll, true)})

	if d.Crash(t) {
		t.Fatal("the locks are lost")
	}

	must(t, d.FS.PrepareHandover(bg))
	held := d.LoggedLocks(t)[ino]
	if len(held) != 1 {
		t.Fatalf("the log has %v", held)
	}

	for owner, h := range map[uint64]vfs.Handle{1: first, 2: second.Handle} {
		if _, err := d.FS.Write(bg, h, 0, []byte("x"), false); owner == held[0].Owner.ID {
			must(t, err)
		} else {
			requireKind(t, err, fault.Ended)
		}
	}
}
