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

func TestLocksOfCallsThatACrashHasEndedAreGivenUp(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, h := create(t, d.FS, "f")
	must(t, d.FS.Locks().Lock(bg, h, bytesLock(1, 10, 20, true), false, nil))
	want := d.LoggedLocks(t)[ino]

	d.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: bytesLock(1, 0, 30, true)})
	d.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 2, Lock: bytesLock(2, 40, 50, false)})

	if d.Crash(t) {
		t.Fatal("the locks are lost")
	}
	for running(t, d.FS); !slices.Equal(d.LoggedLocks(t)[ino], want); {
		runtime.Gosched()
	}

	put(t, d.FS, h, 0, "x")
	must(t, d.FS.Flush(bg, h))
	d.FS.Release(h)
	if len(d.LoggedLocks(t)) > 0 {
		t.Errorf("after the close: %v", d.LoggedLocks(t))
	}
}

func TestLocksThatTheLogLacksAfterACrash(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, h := create(t, d.FS, "f")
	_, other := create(t, d.FS, "other")
	must(t, d.FS.Locks().Lock(bg, h, bytesLock(1, 0, 20, true), false, nil))
	d.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: bytesLock(1, 0, 20, false)})
	d.Crash(t)
	_, err := d.FS.Write(bg, h, 0, []byte("x"), false)
	isKind(t, err, fault.Ended)
	must(t, d.FS.Fsync(bg, other))

	d.ApplyInFlight(t, meta.Unlock{Ino: ino, Owner: 1, From: 19, End: 20})
	if first, second := d.Crash(t), d.Crash(t); !first || !second {
		t.Errorf("losses: %v, %v", first, second)
	}
}

// Under a reservation, one owner has made its lock shared and another has got it. The ledger lacks the first call.
func TestConflictingLocksUnderAnInheritedReservation(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, first := create(t, d.FS, "f")
	second, err := d.FS.Open(bg, ino, update)
	must(t, err)
	must(t, d.FS.Locks().Lock(bg, first, bytesLock(1, 0, 20, true), false, nil))

	d.ApplyInFlight(t, meta.Unlock{Ino: ino, Owner: 1, End: 20})
	must(t, d.FS.Locks().Lock(bg, second.Handle, bytesLock(2, 0, 20, false), false, nil))
	d.ApplyInFlight(t, meta.Unlock{Ino: ino, Owner: 2, End: 20})
	d.ApplyInFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: bytesLock(lock.Reservation, 0, lock.EndOfAll, true)})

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
			isKind(t, err, fault.Ended)
		}
	}
}
