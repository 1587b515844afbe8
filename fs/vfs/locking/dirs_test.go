package locking_test

import (
	"slices"
	"testing"

	"dfs/fs/lock"
	"dfs/fs/meta"
)

func TestLockedInFollowsLocksAndNames(t *testing.T) {
	m := newFenceFixture(t, false)
	want := func(when string, dirs ...meta.Ino) {
		t.Helper()
		for _, dir := range []meta.Ino{meta.Root, m.db, m.sub} {
			if got := m.A.Locks().LockedIn(dir); got != slices.Contains(dirs, dir) {
				t.Errorf("%s: directory %d has a lock: %v", when, dir, got)
			}
		}
	}

	want("shared")
	ino, _ := m.open(m.db, "LOCK")
	l := rangeLock(1, 5, 6, true)
	must(t, m.A.Locks().Lock(lockHolder, m.lock, l, false, nil))
	want("exclusive", m.db)
	must(t, m.B.Rename(bg, m.db, "LOCK", m.sub, "LOCK", 0))
	want("moved", m.sub)
	must(t, errorOf(m.B.Link(bg, ino, meta.Root, "link", nil)))
	want("linked", m.sub, meta.Root)
	must(t, m.B.Unlink(bg, m.sub, "LOCK"))
	want("unlinked", meta.Root)

	m.loggedLocks = map[meta.Ino][]lock.Lock{ino: {l}}
	m.reload()
	want("inherited", meta.Root)

	must(t, m.A.Locks().Unlock(lockHolder, m.lock, l))
	want("unlocked")
	must(t, m.A.Locks().Lock(lockHolder, m.lock, l, false, nil))
	m.A.Locks().RevokeAll()
	want("lost")
}
