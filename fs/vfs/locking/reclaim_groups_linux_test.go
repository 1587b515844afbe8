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
func (f *fenceFixture) startChild() callerContext {
	cmd := exec.CommandContext(f.t.Context(), "sleep", "600")
	must(f.t, cmd.Start())
	f.t.Cleanup(func() { cmd.Wait() })
	return callerContext{bg, uint32(cmd.Process.Pid)}
}

// openFile is open for writing on mount A.
type openFile struct {
	ino    meta.Ino
	handle vfs.Handle
}

func (f *fenceFixture) openAs(caller callerContext, dir meta.Ino, name string) openFile {
	f.t.Helper()
	if e, _ := f.A.Lookup(bg, dir, name, nil); e.Inode.Ino == 0 {
		must(f.t, f.saveFile(f.B, bg, dir, name, false))
	}
	e, err := f.A.Lookup(bg, dir, name, nil)
	must(f.t, err)
	opened, err := f.A.Open(caller, e.Inode.Ino, vfs.OpenMode{Write: true, PID: caller.thread})
	must(f.t, err)
	return openFile{e.Inode.Ino, opened.Handle}
}

func (f *fenceFixture) lockAs(caller callerContext, dir meta.Ino, name string) openFile {
	f.t.Helper()
	file := f.openAs(caller, dir, name)
	l := exclusiveFlock(uint64(file.handle))
	l.PID = caller.thread
	must(f.t, f.A.Locks().Lock(caller, file.handle, l, false, nil))
	return file
}

func (f *fenceFixture) write(file openFile) error {
	return errorOf(f.A.Write(bg, file.handle, 0, []byte("mine"), false))
}

// overtakeFromB ends the session of A, and lets B write to a file.
func (f *fenceFixture) overtakeFromB(dir meta.Ino, name string) {
	f.sessionEndIndex = f.MetaA.Machine().Applied() + 1
	f.A.Locks().SessionEnded(1)
	must(f.t, f.saveFile(f.B, bg, dir, name, false))
}

// One process has locked a file in db, which B overwrites. Another has locked one in sub.
func TestOvertakenLockHarmsOnlyItsGroup(t *testing.T) {
	var f *fenceFixture
	var loser, other callerContext
	for _, tc := range []struct {
		name   string
		joined bool
		also   func()
	}{
		{"unrelated", false, func() {}},
		{"the loser writes there", true, func() { f.openAs(loser, f.sub, "f") }},
		{"the other writes here", true, func() { f.openAs(other, f.db, "f") }},
		{"a third folder", true, func() {
			f.openAs(loser, meta.Root, "f")
			f.lockAs(other, meta.Root, "g")
		}},
		{"their parent has a lock", true, func() { f.lockAs(lockHolder, meta.Root, "f") }},
		{"their parent only writes", false, func() {
			f.openAs(lockHolder, f.db, "f")
			f.openAs(lockHolder, f.sub, "f")
		}},
		{"a hard link", true, func() {
			must(t, errorOf(f.B.Link(bg, f.openAs(loser, f.db, "f").ino, f.sub, "f", nil)))
		}},
		{"a holder outside the namespace", true, func() { f.lockAs(callerContext{bg, 0}, meta.Root, "f") }},
		{"a hidden writer", true, func() { f.openAs(callerContext{bg, 0}, meta.Root, "f") }},
		{"a log whose opener has ended", false, func() { f.openAs(bystander, meta.Root, "f") }},
		{"a holder that has ended", true, func() { f.lockAs(bystander, meta.Root, "f") }},
	} {
		f = newFenceFixture(t, false)
		f.A.Release(f.lock)
		loser, other = f.startChild(), f.startChild()
		lost, second := f.lockAs(loser, f.db, "lock"), f.lockAs(other, f.sub, "lock")
		tc.also()
		must(t, f.write(second))

		f.overtakeFromB(f.db, "lock")
		files := f.A.Locks().Reclaim(bg).Files
		requireKind(t, f.write(lost), fault.Ended)

		for harm, harmed := range map[string]bool{
			"named":   slices.Contains(files, second.ino),
			"dropped": f.A.Fsync(other, second.handle) != nil || readContent(t, f.B, second.ino) != "mined",
			"fenced":  f.saveFile(f.A, other, f.sub, "new", false) != nil,
		} {
			if harmed != tc.joined {
				t.Errorf("%s: %s: %v", tc.name, harm, harmed)
			}
		}
	}
}

func TestOvertakenFileOfNoGroupCostsNoLock(t *testing.T) {
	f := newFenceFixture(t, false)
	f.A.Release(f.lock)
	locked := f.lockAs(f.startChild(), f.db, "lock")
	letter := f.openAs(f.startChild(), f.sub, "letter")
	must(t, f.write(letter))
	f.overtakeFromB(f.sub, "letter")
	must(t, f.A.Locks().Reclaim(bg).Why)
	must(t, f.write(locked))
	requireKind(t, f.write(letter), fault.Ended)
}

// The log fails to answer one of the ops.
func TestReclaimResumesAfterAFailedOp(t *testing.T) {
	for answered := range 6 {
		f := newFenceFixture(t, false)
		f.A.Release(f.lock)
		lost := f.lockAs(f.startChild(), f.db, "lock")
		var kept []openFile
		for i := range 3 {
			kept = append(kept, f.lockAs(f.startChild(), f.mkdir(f.db, fmt.Sprint(i)), "lock"))
		}

		f.overtakeFromB(f.db, "lock")
		f.opsBeforeHook = answered
		f.onNextOp = func() {}
		named := slices.Concat(f.A.Locks().Reclaim(bg).Files, f.A.Locks().Reclaim(bg).Files)

		if !slices.Equal(named, []meta.Ino{lost.ino}) || f.onNextOp != nil {
			t.Errorf("after %d answers, the locks of %v are lost", answered, named)
		}
		for _, file := range kept {
			must(t, f.write(file))
			must(t, f.A.Fsync(bg, file.handle))
		}
	}
}

// The daemon cannot see descriptors, as without root.
func TestFenceCoversChildrenUntilTheyLock(t *testing.T) {
	f := newFenceFixture(t, true)
	early := f.startChild()
	buffered := f.openAs(early, f.db, "log")
	must(t, f.write(buffered))

	f.A.Locks().RevokeAll()
	requireKind(t, f.A.Fsync(early, buffered.handle), fault.Ended)

	late := f.startChild()
	save := func(caller callerContext) error { return f.saveFile(f.A, caller, f.db, "data", false) }
	requireKind(t, save(late), fault.Ended)
	if len(f.reportedProcesses) != 1 || f.reportedProcesses[0].ID != lockHolder.thread {
		t.Errorf("the event names %v", f.reportedProcesses)
	}

	for _, caller := range []callerContext{late, lockHolder} {
		f.A.Release(f.lockAs(caller, f.db, "LOCK").handle)
	}
	for range 2 {
		must(t, save(late))
		requireKind(t, save(early), fault.Ended)
		requireKind(t, save(lockHolder), fault.Ended)
		f.reload()
	}

	f.reusedPID = late.thread
	requireKind(t, save(late), fault.Ended)
	f.reusedPID = lockHolder.thread
	must(t, save(early))
}
