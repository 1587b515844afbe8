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
	m := vfstest.NewMountPair(t)
	ino, a, b := m.OpenOnBoth(t, "f")
	two, a2, b2 := m.OpenOnBoth(t, "g")
	must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	writeString(t, m.B, b, 0, "late")
	must(t, m.A.Locks().Lock(bg, a2, exclusiveLock(1), false, nil))
	waiting := startAsync(func() error { return m.B.Locks().Lock(bg, b2, exclusiveLock(1), true, nil) })
	m.AwaitQueue(t, two, 1)

	next, err := m.MetaA.Join(vfstest.SessionOfB+1, 1) // ends the one before
	must(t, err)
	m.AwaitQueue(t, two, 0)
	must(t, m.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	writeString(t, m.A, a, 0, "mine")
	must(t, m.A.Locks().Unlock(bg, a, exclusiveLock(1)))

	*m.MetaB = *next
	m.B.RenewSession(vfstest.SessionOfB + 1)

	requireKind(t, m.B.Flush(bg, b), fault.Ended)
	_, err = m.B.Write(bg, b, 0, []byte("later"), false)
	requireKind(t, err, fault.Ended)
	_, err = m.B.Read(bg, b, 0, make([]byte, 10))
	requireKind(t, err, fault.Ended)
	_, err = m.B.Fsetattr(bg, b, meta.SetAttr{Mask: meta.SetSize})
	requireKind(t, err, fault.Ended)
	requireKind(t, m.B.Fallocate(bg, b, vfs.Punch, 0, 4, true, false), fault.Ended)
	_, err = m.B.CopyRange(bg, b2, 0, b, 0, 4, false)
	requireKind(t, err, fault.Ended)
	requireKind(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Ended)
	if s := readContent(t, m.B, ino); s != "mine" {
		t.Fatalf("%q", s)
	}
	m.B.Release(b)

	runInBackground(t, m.B) // it withdraws a request that was repeated too early, while the locks were being given up
	m.AwaitQueue(t, two, 1)
	must(t, m.A.Locks().Unlock(bg, a2, exclusiveLock(1)))
	must(t, <-waiting)
	if held := m.LockTable(t, two).Held; len(held) != 1 || held[0].Owner.Session != vfstest.SessionOfB+1 {
		t.Fatalf("%+v", held)
	}
}

// After a lock is lost, nothing is read or written under it, even before the mount's next session begins.
func TestRevokedLockFailsItsHandleAtOnce(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, _, b := m.OpenOnBoth(t, "f")
	must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	writeString(t, m.B, b, 0, "late")

	next, err := m.MetaA.Join(vfstest.SessionOfB+1, 1)
	must(t, err)

	m.B.Locks().RevokeAll()

	_, err = m.B.Read(bg, b, 0, make([]byte, 10))
	requireKind(t, err, fault.Ended)
	requireKind(t, m.B.Flush(bg, b), fault.Ended)

	*m.MetaB = *next
	m.B.RenewSession(vfstest.SessionOfB + 1)
	if s := readContent(t, m.B, ino); s != "" {
		t.Errorf("%q was written under a lock that was lost", s)
	}
}

// If the session ends between the grant of a lock and its answer, the lock is lost, and the request starts again.
func TestLockLostBeforeItsAnswerIsRequestedAgain(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, _, b := m.OpenOnBoth(t, "f")
	m.AnswerWith.Store(new(func() error {
		m.AnswerWith.Store(nil)
		next, err := m.MetaA.Join(vfstest.SessionOfB+1, 1)
		must(t, err)
		*m.MetaB = *next
		m.B.RenewSession(vfstest.SessionOfB + 1)
		return nil
	}))

	must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	if held := m.LockTable(t, ino).Held; len(held) != 1 || held[0].Owner.Session != vfstest.SessionOfB+1 {
		t.Fatalf("%+v", held)
	}
	must(t, m.B.Locks().Unlock(bg, b, exclusiveLock(1)))
	if !hasNoLocks(m, t, ino) {
		t.Error("it cannot be given up")
	}
}

// A lock with an unknown outcome is given up as soon as possible.
func TestLockWithUnknownOutcomeIsReleased(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, _, b := m.OpenOnBoth(t, "f")
	m.AnswerWith.Store(new(func() error { return fault.Timeout }))
	requireKind(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil), fault.Timeout)
	if tab := m.LockTable(t, ino); len(tab.Held) != 1 {
		t.Fatalf("%+v", tab)
	}

	m.AnswerWith.Store(nil)
	runInBackground(t, m.B)
	for !hasNoLocks(m, t, ino) {
		runtime.Gosched()
	}
}

// If the outcome of a request for a larger or exclusive lock is unknown, the owner keeps exactly the locks that it had.
// If it is unknown whether a lock became shared, the owner loses it, and its handles fail.
func TestUnknownUpgradeKeepsLockAndDowngradeLosesIt(t *testing.T) {
	part := func(l lock.Lock, from, end uint64) lock.Lock {
		l.From = from
		l.End = end
		return l
	}

	m := vfstest.NewMountPair(t)
	ino, a, b := m.OpenOnBoth(t, "f")
	runInBackground(t, m.B)
	must(t, m.B.Locks().Lock(bg, b, part(sharedLock(1), 10, 20), false, nil))

	m.AnswerWith.Store(new(func() error { return fault.Timeout }))
	requireKind(t, m.B.Locks().Lock(bg, b, part(exclusiveLock(1), 0, 30), false, nil), fault.Timeout)
	m.AnswerWith.Store(nil)
	for tab := m.LockTable(t, ino); len(tab.Held) != 1 || tab.Held[0].From != 10 ||
		tab.Held[0].End != 20; tab = m.LockTable(t, ino) {
		runtime.Gosched()
	}
	requireKind(t, m.A.Locks().Lock(bg, a, part(exclusiveLock(2), 15, 16), false, nil), fault.Locked)
	if _, err := m.B.Read(bg, b, 0, make([]byte, 1)); err != nil {
		t.Errorf("a handle whose locks are as they were: %v", err)
	}

	must(t, m.B.Locks().Lock(bg, b, part(exclusiveLock(1), 10, 20), false, nil))
	m.AnswerWith.Store(new(func() error { return fault.Timeout }))
	requireKind(t, m.B.Locks().Lock(bg, b, part(sharedLock(1), 10, 20), false, nil), fault.Timeout)
	m.AnswerWith.Store(nil)
	_, err := m.B.Read(bg, b, 0, make([]byte, 1))
	requireKind(t, err, fault.Ended)
	for !hasNoLocks(m, t, ino) {
		runtime.Gosched()
	}
}

// SQLite takes a failed unlock to mean that it still has the lock.
func TestUnlockSucceedsOrFailsItsHandle(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, _, b := m.OpenOnBoth(t, "f")
	must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	m.AnswerWith.Store(new(func() error { return fault.Timeout }))
	must(t, m.B.Locks().Unlock(bg, b, exclusiveLock(1)))
	m.AnswerWith.Store(nil)

	must(t, m.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
	writeString(t, m.B, b, 0, "unflushed")
	m.AnswerWith.Store(new(func() error { return fault.Timeout }))
	requireKind(t, m.B.Locks().Unlock(bg, b, exclusiveLock(1)), fault.Timeout)
	m.AnswerWith.Store(nil)
	_, err := m.B.Read(bg, b, 0, make([]byte, 1))
	requireKind(t, err, fault.Ended)
	if !hasNoLocks(m, t, ino) {
		t.Error("the lock has stayed")
	}
}

// A snapshot reports no grants, so waiting requests look into the new state.
func TestWaiterFindsItsGrantAfterASnapshot(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, a, b := m.OpenOnBoth(t, "f")
	must(t, m.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	got := startAsync(func() error { return m.B.Locks().Lock(bg, b, exclusiveLock(1), true, nil) })
	m.AwaitQueue(t, ino, 1)

	m.MuteChanges.Store(true)
	must(t, m.A.Locks().Unlock(bg, a, exclusiveLock(1)))
	m.B.Reset()
	must(t, <-got)
}

func TestLockFailsWithoutALease(t *testing.T) {
	for _, reserved := range []bool{false, true} {
		m := vfstest.NewMountPair(t)
		m.MayReserve.Store(reserved)
		_, _, b := m.OpenOnBoth(t, "f")
		must(t, m.B.Locks().Lock(bg, b, sharedLock(2), false, nil))
		m.Leaseless.Store(true)
		requireKind(t, m.B.Locks().Lock(bg, b, exclusiveLock(2), false, nil), fault.CutOff)
		m.Leaseless.Store(false)
		must(t, m.B.Locks().Lock(bg, b, exclusiveLock(2), false, nil))
	}
}
