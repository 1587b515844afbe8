package locking_test

import (
	"slices"
	"testing"

	"dfs/fs/lock"
	"dfs/fs/meta"
)

func TestLockedInFollowsLocksAndNames(t *testing.T) {
	f := newFenceFixture(t, false)
	requireLockedIn := func(when string, dirs ...meta.Ino) {
		t.Helper()
		for _, dir := range []meta.Ino{meta.Root, f.db, f.sub} {
			if got := f.A.Locks().LockedIn(dir); got != slices.Contains(dirs, dir) {
				t.Errorf("%s: directory %d has a lock: %v", when, dir, got)
			}
		}
	}

	requireLockedIn("shared")
	ino, _ := f.open(f.db, "LOCK")
	l := rangeLock(1, 5, 6, true)
	must(t, f.A.Locks().Lock(lockHolder, f.lock, l, false, nil))
	requireLockedIn("exclusive", f.db)
	must(t, f.B.Rename(bg, f.db, "LOCK", f.sub, "LOCK", 0))
	requireLockedIn("moved", f.sub)
	must(t, errorOf(f.B.Link(bg, ino, meta.Root, "link", nil)))
	requireLockedIn("linked", f.sub, meta.Root)
	must(t, f.B.Unlink(bg, f.sub, "LOCK"))
	requireLockedIn("unlinked", meta.Root)

	f.loggedLocks = map[meta.Ino][]lock.Lock{ino: {l}}
	f.reload()
	requireLockedIn("inherited", meta.Root)

	must(t, f.A.Locks().Unlock(lockHolder, f.lock, l))
	requireLockedIn("unlocked")
	must(t, f.A.Locks().Lock(lockHolder, f.lock, l, false, nil))
	f.A.Locks().RevokeAll()
	requireLockedIn("lost")
}
