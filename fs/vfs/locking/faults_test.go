package locking_test

import (
	"runtime"
	"testing"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
)

// When a mount's session ends, its locks are lost, bytes written under them are dropped, and their handles fail.
// Waiting requests start again.
func TestSessionEndRevokesLocksAndFailsHandles(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, a, b := mounts.OpenOnBoth(t, "f")
	secondIno, a2, b2 := mounts.OpenOnBoth(t, "g")
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	writeString(t, mounts.B, b, 0, "late")
	must(t, mounts.A.Locks().Lock(bg, a2, exclusiveLock(1), false, nil))
	waiting := startAsync(func() error { return mounts.B.Locks().Lock(bg, b2, exclusiveLock(1), true, nil) })
	mounts.AwaitQueue(t, secondIno, 1)

	newStore, err := mounts.MetaA.Join(vfstest.SessionOfB+1, 1) // ends the one before
	must(t, err)
	mounts.AwaitQueue(t, secondIno, 0)
	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	writeString(t, mounts.A, a, 0, "mine")
	must(t, mounts.A.Locks().Unlock(bg, a, exclusiveLock(1)))

	*mounts.MetaB = *newStore
	mounts.B.RenewSession(vfstest.SessionOfB + 1)

	requireKind(t, mounts.B.Flush(bg, b), fault.Ended)
	_, err = mounts.B.Write(bg, b, 0, []byte("later"), false)
	requireKind(t, err, fault.Ended)
	_, err = mounts.B.Read(bg, b, 0, make([]byte, 10))
	requireKind(t, err, fault.Ended)
	_, err = mounts.B.Fsetattr(bg, b, meta.SetAttr{Mask: meta.SetSize})
	requireKind(t, err, fault.Ended)
	requireKind(t, mounts.B.Fallocate(bg, b, vfs.Punch, 0, 4, true, false), fault.Ended)
	_, err = mounts.B.CopyRange(bg, b2, 0, b, 0, 4, false)
	requireKind(t, err, fault.Ended)
	requireKind(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Ended)
	if s := readContent(t, mounts.B, ino); s != "mine" {
		t.Fatalf("%q", s)
	}
	mounts.B.Release(b)

	// Run withdraws a request that was repeated too early, while the locks were being given up.
	runInBackground(t, mounts.B)
	mounts.AwaitQueue(t, secondIno, 1)
	must(t, mounts.A.Locks().Unlock(bg, a2, exclusiveLock(1)))
	must(t, <-waiting)
	if held := mounts.LockTable(t, secondIno).Held; len(held) != 1 || held[0].Owner.Session != vfstest.SessionOfB+1 {
		t.Fatalf("%+v", held)
	}
}

// After a lock is lost, nothing is read or written under it, even before the mount's next session begins.
func TestRevokedLockFailsItsHandleAtOnce(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, _, b := mounts.OpenOnBoth(t, "f")
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	writeString(t, mounts.B, b, 0, "late")

	newStore, err := mounts.MetaA.Join(vfstest.SessionOfB+1, 1)
	must(t, err)

	mounts.B.Locks().RevokeAll()

	_, err = mounts.B.Read(bg, b, 0, make([]byte, 10))
	requireKind(t, err, fault.Ended)
	requireKind(t, mounts.B.Flush(bg, b), fault.Ended)

	*mounts.MetaB = *newStore
	mounts.B.RenewSession(vfstest.SessionOfB + 1)
	if s := readContent(t, mounts.B, ino); s != "" {
		t.Errorf("%q was written under a lock that was lost", s)
	}
}

// If the session ends between the grant of a lock and its answer, the lock is lost, and the request starts again.
func TestLockLostBeforeItsAnswerIsRequestedAgain(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, _, b := mounts.OpenOnBoth(t, "f")
	mounts.AnswerWith.Store(new(func() error {
		mounts.AnswerWith.Store(nil)
		newStore, err := mounts.MetaA.Join(vfstest.SessionOfB+1, 1)
		must(t, err)
		*mounts.MetaB = *newStore
		mounts.B.RenewSession(vfstest.SessionOfB + 1)
		return nil
	}))

	must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	if held := mounts.LockTable(t, ino).Held; len(held) != 1 || held[0].Owner.Session != vfstest.SessionOfB+1 {
		t.Fatalf("%+v", held)
	}
	must(t, mounts.B.Locks().Unlock(bg, b, exclusiveLock(1)))
	if !hasNoLocks(mounts, t, ino) {
		t.Error("it cannot be given up")
	}
}

// A lock with an unknown outcome is given up as soon as possible.
func TestLockWithUnknownOutcomeIsReleased(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, _, b := mounts.OpenOnBoth(t, "f")
	mounts.AnswerWith.Store(new(func() error { return fault.Timeout }))
	requireKind(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Timeout)
	if table := mounts.LockTable(t, ino); len(table.Held) != 1 {
		t.Fatalf("%+v", table)
	}

	mounts.AnswerWith.Store(nil)
	runInBackground(t, mounts.B)
	for !hasNoLocks(mounts, t, ino) {
		runtime.Gosched()
	}
}

// If the outcome of a request for a larger or exclusive lock is unknown, the owner keeps exactly the locks that it had.
// If it is unknown whether a lock became shared, the owner loses it, and its handles fail.
func TestUnknownUpgradeKeepsLockAndDowngradeLosesIt(t *testing.T) {
	withRange := func(l lock.Lock, from, end uint64) lock.Lock {
		l.From = from
		l.End = end
		return l
	}

	mounts := vfstest.NewMountPair(t)
	ino, a, b := mounts.OpenOnBoth(t, "f")
	runInBackground(t, mounts.B)
	must(t, mounts.B.Locks().Lock(bg, b, withRange(sharedLock(1), 10, 20), false, nil))

	mounts.AnswerWith.Store(new(func() error { return fault.Timeout }))
	requireKind(t, mounts.B.Locks().Lock(bg, b, withRange(exclusiveLock(1), 0, 30), false, nil), fault.Timeout)
	mounts.AnswerWith.Store(nil)
	for table := mounts.LockTable(t, ino); len(table.Held) != 1 || table.Held[0].From != 10 ||
		table.Held[0].End != 20; table = mounts.LockTable(t, ino) {
		runtime.Gosched()
	}
	requireKind(t, mounts.A.Locks().Lock(bg, a, withRange(exclusiveLock(2), 15, 16), false, nil), fault.Locked)
	if _, err := mounts.B.Read(bg, b, 0, make([]byte, 1)); err != nil {
		t.Errorf("a handle whose locks are as they were: %v", err)
	}

	must(t, mounts.B.Locks().Lock(bg, b, withRange(exclusiveLock(1), 10, 20), false, nil))
	mounts.AnswerWith.Store(new(func() error { return fault.Timeout }))
	requireKind(t, mounts.B.Locks().Lock(bg, b, withRange(sharedLock(1), 10, 20), false, nil), fault.Timeout)
	mounts.AnswerWith.Store(nil)
	_, err := mounts.B.Read(bg, b, 0, make([]byte, 1))
	requireKind(t, err, fault.Ended)
	for !hasNoLocks(mounts, t, ino) {
		runtime.Gosched()
	}
}

// SQLite takes a failed unlock to mean that it still has the lock.
func TestUnlockSucceedsOrFailsItsHandle(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, _, b := mounts.OpenOnBoth(t, "f")
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	mounts.AnswerWith.Store(new(func() error { return fault.Timeout }))
	must(t, mounts.B.Locks().Unlock(bg, b, exclusiveLock(1)))
	mounts.AnswerWith.Store(nil)

	must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	writeString(t, mounts.B, b, 0, "unflushed")
	mounts.AnswerWith.Store(new(func() error { return fault.Timeout }))
	requireKind(t, mounts.B.Locks().Unlock(bg, b, exclusiveLock(1)), fault.Timeout)
	mounts.AnswerWith.Store(nil)
	_, err := mounts.B.Read(bg, b, 0, make([]byte, 1))
	requireKind(t, err, fault.Ended)
	if !hasNoLocks(mounts, t, ino) {
		t.Error("the lock has stayed")
	}
}

// A snapshot reports no grants, so waiting requests look into the new state.
func TestWaiterFindsItsGrantAfterASnapshot(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, a, b := mounts.OpenOnBoth(t, "f")
	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	granted := startAsync(func() error { return mounts.B.Locks().Lock(bg, b, exclusiveLock(1), true, nil) })
	mounts.AwaitQueue(t, ino, 1)

	mounts.MuteChanges.Store(true)
	must(t, mounts.A.Locks().Unlock(bg, a, exclusiveLock(1)))
	mounts.B.Reset()
	must(t, <-granted)
}

func TestLockFailsWithoutALease(t *testing.T) {
	for _, reserved := range []bool{false, true} {
		mounts := vfstest.NewMountPair(t)
		mounts.MayReserve.Store(reserved)
		_, _, b := mounts.OpenOnBoth(t, "f")
		must(t, mounts.B.Locks().Lock(bg, b, sharedLock(2), false, nil))
		mounts.Leaseless.Store(true)
		requireKind(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(2), false, nil), fault.CutOff)
		mounts.Leaseless.Store(false)
		must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(2), false, nil))
	}
}
