package locking_test

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// child starts a child of the sleeper.
func (m *fenced) child() callOf {
	cmd := exec.CommandContext(m.t.Context(), "sleep", "600")
	must(m.t, cmd.Start())
	m.t.Cleanup(func() { cmd.Wait() })
	return callOf{bg, uint32(cmd.Process.Pid)}
}

// usedFile is open for writing on a.
type usedFile struct {
	ino meta.Ino
	h   vfs.Handle
}

func (m *fenced) openAs(who callOf, dir meta.Ino, name string) usedFile {
	m.t.Helper()
	if e, _ := m.A.Lookup(bg, dir, name, nil); e.Inode.Ino == 0 {
		must(m.t, m.save(m.B, bg, dir, name, false))
	}
	e, err := m.A.Lookup(bg, dir, name, nil)
	must(m.t, err)
	o, err := m.A.Open(who, e.Inode.Ino, vfs.OpenMode{Write: true, PID: who.thread})
	must(m.t, err)
	return usedFile{e.Inode.Ino, o.Handle}
}

func (m *fenced) lockAs(who callOf, dir meta.Ino, name string) usedFile {
	m.t.Helper()
	f := m.openAs(who, dir, name)
	l := flock(uint64(f.h))
	l.PID = who.thread
	must(m.t, m.A.Locks().Lock(who, f.h, l, false, nil))
	return f
}

func (m *fenced) write(f usedFile) error {
	return errorOf(m.A.Write(bg, f.h, 0, []byte("mine"), false))
}

// overtake ends the session of a, and lets b write to a file.
func (m *fenced) overtake(dir meta.Ino, name string) {
	m.ended = m.MetaA.Machine().Applied() + 1
	m.A.Locks().SessionEnded(1)
	must(m.t, m.save(m.B, bg, dir, name, false))
}

// One process has locked a file in db, which b overwrites. Another has locked one in sub.
func TestLocksReturnInGroups(t *testing.T) {
	var m *fenced
	var loser, other callOf
	for _, tc := range []struct {
		name   string
		joined bool
		also   func()
	}{
		{"unrelated", false, func() {}},
		{"the loser writes there", true, func() { m.openAs(loser, m.sub, "f") }},
		{"the other writes here", true, func() { m.openAs(other, m.db, "f") }},
		{"a third folder", true, func() {
			m.openAs(loser, meta.Root, "f")
			m.lockAs(other, meta.Root, "g")
		}},
		{"their parent has a lock", true, func() { m.lockAs(sleeper, meta.Root, "f") }},
		{"their parent only writes", false, func() {
			m.openAs(sleeper, m.db, "f")
			m.openAs(sleeper, m.sub, "f")
		}},
		{"a hard link", true, func() {
			must(t, errorOf(m.B.Link(bg, m.openAs(loser, m.db, "f").ino, m.sub, "f", nil)))
		}},
		{"a holder outside the namespace", true, func() { m.lockAs(callOf{bg, 0}, meta.Root, "f") }},
		{"a hidden writer", true, func() { m.openAs(callOf{bg, 0}, meta.Root, "f") }},
		{"a log whose opener has ended", false, func() { m.openAs(bystander, meta.Root, "f") }},
		{"a holder that has ended", true, func() { m.lockAs(bystander, meta.Root, "f") }},
	} {
		m = newFenced(t, false)
		m.A.Release(m.lock)
		loser, other = m.child(), m.child()
		lost, second := m.lockAs(loser, m.db, "lock"), m.lockAs(other, m.sub, "lock")
		tc.also()
		must(t, m.write(second))

		m.overtake(m.db, "lock")
		files := m.A.Locks().Reclaim(bg).Files
		isKind(t, m.write(lost), fault.Ended)

		for what, harmed := range map[string]bool{
			"named":   slices.Contains(files, second.ino),
			"dropped": m.A.Fsync(other, second.h) != nil || content(t, m.B, second.ino) != "mined",
			"fenced":  m.save(m.A, other, m.sub, "new", false) != nil,
		} {
			if harmed != tc.joined {
				t.Errorf("%s: %s: %v", tc.name, what, harmed)
			}
		}
	}
}

func TestOvertakenFileOfNoGroupCostsNoLock(t *testing.T) {
	m := newFenced(t, false)
	m.A.Release(m.lock)
	locked := m.lockAs(m.child(), m.db, "lock")
	letter := m.openAs(m.child(), m.sub, "letter")
	must(t, m.write(letter))
	m.overtake(m.sub, "letter")
	must(t, m.A.Locks().Reclaim(bg).Why)
	must(t, m.write(locked))
	isKind(t, m.write(letter), fault.Ended)
}

// The log fails to answer one of the ops.
func TestGroupsReturnInSeveralAttempts(t *testing.T) {
	for answered := range 6 {
		m := newFenced(t, false)
		m.A.Release(m.lock)
		lost := m.lockAs(m.child(), m.db, "lock")
		var kept []usedFile
		for i := range 3 {
			kept = append(kept, m.lockAs(m.child(), m.mkdir(m.db, fmt.Sprint(i)), "lock"))
		}

		m.overtake(m.db, "lock")
		m.spared = answered
		m.during = func() {}
		named := slices.Concat(m.A.Locks().Reclaim(bg).Files, m.A.Locks().Reclaim(bg).Files)

		if !slices.Equal(named, []meta.Ino{lost.ino}) || m.during != nil {
			t.Errorf("after %d answers, the locks of %v are lost", answered, named)
		}
		for _, f := range kept {
			must(t, m.write(f))
			must(t, m.A.Fsync(bg, f.h))
		}
	}
}

// The daemon cannot see descriptors, as without root.
func TestFenceCoversChildrenUntilTheyLock(t *testing.T) {
	m := newFenced(t, true)
	early := m.child()
	buffered := m.openAs(early, m.db, "log")
	must(t, m.write(buffered))

	m.A.Locks().RevokeAll()
	isKind(t, m.A.Fsync(early, buffered.h), fault.Ended)

	late := m.child()
	save := func(who callOf) error { return m.save(m.A, who, m.db, "data", false) }
	isKind(t, save(late), fault.Ended)
	if len(m.named) != 1 || m.named[0].ID != sleeper.thread {
		t.Errorf("the event names %v", m.named)
	}

	for _, who := range []callOf{late, sleeper} {
		m.A.Release(m.lockAs(who, m.db, "LOCK").h)
	}
	for range 2 {
		must(t, save(late))
		isKind(t, save(early), fault.Ended)
		isKind(t, save(sleeper), fault.Ended)
		m.reload()
	}

	m.reused = late.thread
	isKind(t, save(late), fault.Ended)
	m.reused = sleeper.thread
	must(t, save(early))
}
