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

// startChild starts a child process of lockHolder.
func (m *fenceFixture) startChild() callerContext {
	cmd := exec.CommandContext(m.t.Context(), "sleep", "600")
	must(m.t, cmd.Start())
	m.t.Cleanup(func() { cmd.Wait() })
	return callerContext{bg, uint32(cmd.Process.Pid)}
}

// openFile is open for writing on mount A.
type openFile struct {
	ino meta.Ino
	h   vfs.Handle
}

func (m *fenceFixture) openAs(who callerContext, dir meta.Ino, name string) openFile {
	m.t.Helper()
	if e, _ := m.A.Lookup(bg, dir, name, nil); e.Inode.Ino == 0 {
		must(m.t, m.saveFile(m.B, bg, dir, name, false))
	}
	e, err := m.A.Lookup(bg, dir, name, nil)
	must(m.t, err)
	o, err := m.A.Open(who, e.Inode.Ino, vfs.OpenMode{Write: true, PID: who.thread})
	must(m.t, err)
	return openFile{e.Inode.Ino, o.Handle}
}

func (m *fenceFixture) lockAs(who callerContext, dir meta.Ino, name string) openFile {
	m.t.Helper()
	f := m.openAs(who, dir, name)
	l := exclusiveFlock(uint64(f.h))
	l.PID = who.thread
	must(m.t, m.A.Locks().Lock(who, f.h, l, false, nil))
	return f
}

func (m *fenceFixture) write(f openFile) error {
	return errorOf(m.A.Write(bg, f.h, 0, []byte("mine"), false))
}

// overtakeFromB ends the session of A, and lets B write to a file.
func (m *fenceFixture) overtakeFromB(dir meta.Ino, name string) {
	m.sessionEndIndex = m.MetaA.Machine().Applied() + 1
	m.A.Locks().SessionEnded(1)
	must(m.t, m.saveFile(m.B, bg, dir, name, false))
}

// One process has locked a file in db, which B overwrites. Another has locked one in sub.
func TestOvertakenLockHarmsOnlyItsGroup(t *testing.T) {
	var m *fenceFixture
	var loser, other callerContext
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
		{"their parent has a lock", true, func() { m.lockAs(lockHolder, meta.Root, "f") }},
		{"their parent only writes", false, func() {
			m.openAs(lockHolder, m.db, "f")
			m.openAs(lockHolder, m.sub, "f")
		}},
		{"a hard link", true, func() {
			must(t, errorOf(m.B.Link(bg, m.openAs(loser, m.db, "f").ino, m.sub, "f", nil)))
		}},
		{"a holder outside the namespace", true, func() { m.lockAs(callerContext{bg, 0}, meta.Root, "f") }},
		{"a hidden writer", true, func() { m.openAs(callerContext{bg, 0}, meta.Root, "f") }},
		{"a log whose opener has ended", false, func() { m.openAs(bystander, meta.Root, "f") }},
		{"a holder that has ended", true, func() { m.lockAs(bystander, meta.Root, "f") }},
	} {
		m = newFenceFixture(t, false)
		m.A.Release(m.lock)
		loser, other = m.startChild(), m.startChild()
		lost, second := m.lockAs(loser, m.db, "lock"), m.lockAs(other, m.sub, "lock")
		tc.also()
		must(t, m.write(second))

		m.overtakeFromB(m.db, "lock")
		files := m.A.Locks().Reclaim(bg).Files
		requireKind(t, m.write(lost), fault.Ended)

		for what, harmed := range map[string]bool{
			"named":   slices.Contains(files, second.ino),
			"dropped": m.A.Fsync(other, second.h) != nil || readContent(t, m.B, second.ino) != "mined",
			"fenced":  m.saveFile(m.A, other, m.sub, "new", false) != nil,
		} {
			if harmed != tc.joined {
				t.Errorf("%s: %s: %v", tc.name, what, harmed)
			}
		}
	}
}

func TestOvertakenFileOfNoGroupCostsNoLock(t *testing.T) {
	m := newFenceFixture(t, false)
	m.A.Release(m.lock)
	locked := m.lockAs(m.startChild(), m.db, "lock")
	letter := m.openAs(m.startChild(), m.sub, "letter")
	must(t, m.write(letter))
	m.overtakeFromB(m.sub, "letter")
	must(t, m.A.Locks().Reclaim(bg).Why)
	must(t, m.write(locked))
	requireKind(t, m.write(letter), fault.Ended)
}

// The log fails to answer one of the ops.
func TestReclaimResumesAfterAFailedOp(t *testing.T) {
	for answered := range 6 {
		m := newFenceFixture(t, false)
		m.A.Release(m.lock)
		lost := m.lockAs(m.startChild(), m.db, "lock")
		var kept []openFile
		for i := range 3 {
			kept = append(kept, m.lockAs(m.startChild(), m.mkdir(m.db, fmt.Sprint(i)), "lock"))
		}

		m.overtakeFromB(m.db, "lock")
		m.opsBeforeHook = answered
		m.onNextOp = func() {}
		named := slices.Concat(m.A.Locks().Reclaim(bg).Files, m.A.Locks().Reclaim(bg).Files)

		if !slices.Equal(named, []meta.Ino{lost.ino}) || m.onNextOp != nil {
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
	m := newFenceFixture(t, true)
	early := m.startChild()
	buffered := m.openAs(early, m.db, "log")
	must(t, m.write(buffered))

	m.A.Locks().RevokeAll()
	requireKind(t, m.A.Fsync(early, buffered.h), fault.Ended)

	late := m.startChild()
	save := func(who callerContext) error { return m.saveFile(m.A, who, m.db, "data", false) }
	requireKind(t, save(late), fault.Ended)
	if len(m.reportedProcesses) != 1 || m.reportedProcesses[0].ID != lockHolder.thread {
		t.Errorf("the event names %v", m.reportedProcesses)
	}

	for _, who := range []callerContext{late, lockHolder} {
		m.A.Release(m.lockAs(who, m.db, "LOCK").h)
	}
	for range 2 {
		must(t, save(late))
		requireKind(t, save(early), fault.Ended)
		requireKind(t, save(lockHolder), fault.Ended)
		m.reload()
	}

	m.reusedPID = late.thread
	requireKind(t, save(late), fault.Ended)
	m.reusedPID = lockHolder.thread
	must(t, save(early))
}
