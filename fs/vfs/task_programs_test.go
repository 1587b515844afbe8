package vfs_test

import (
	"slices"
	"sync"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// newFixtureWithSidecar returns a fixture whose late mount has a sidecar, and does not have the file open.
func newFixtureWithSidecar(t *testing.T) lateWriteFixture {
	f := newLateWriteFixture(t)
	f.B.Release(f.handleB)
	t.Cleanup(f.B.Programs().AddSidecar(fstest.Sidecar))
	return f
}

func (f lateWriteFixture) openAs(process uint32, mode vfs.OpenMode) vfs.Handle {
	f.t.Helper()
	mode.PID = process
	opened, err := f.B.Open(fstest.ContextOfThread(process), f.ino, mode)
	must(f.t, err)
	return opened.Handle
}

func (f lateWriteFixture) writeAs(process uint32, h vfs.Handle, off int64, text string) {
	f.t.Helper()
	must(f.t, errorOf(f.B.Write(fstest.ContextOfThread(process), h, off, []byte(text), false)))
}

var writeOnly = vfs.OpenMode{Write: true}

func TestFailedFlushIsALossOnlyForFilesOfTasks(t *testing.T) {
	for name, tc := range map[string]struct {
		writer, reader uint32
		wantLoss       bool
	}{
		"people":                   {fstest.Person, fstest.Person, false},
		"the log's writer":         {fstest.LogWriter, fstest.Person, false},
		"a task writes":            {fstest.Task, fstest.Person, true},
		"a task reads":             {fstest.Person, fstest.Task, true},
		"the sidecar writes":       {fstest.Sidecar, fstest.Person, true},
		"an unknown program reads": {fstest.Person, fstest.Ended, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixtureWithSidecar(t)
			f.openAs(tc.reader, vfs.OpenMode{Read: true})
			other := f.openAs(tc.writer, writeOnly)
			f.handleB = f.openAs(tc.writer, writeOnly)
			f.writeAs(tc.writer, f.handleB, 0, "bb")

			f.failFlushOnB()

			if got := f.B.Losses(); (got > 0) != tc.wantLoss {
				t.Errorf("%d losses", got)
			}
			requireKind(t, f.B.Flush(bg, other), fault.Unreachable)
		})
	}
}

func TestConflictCopyOfAPersonCountsAsLoss(t *testing.T) {
	f := newFixtureWithSidecar(t)
	f.handleB = f.openAs(fstest.Person, writeOnly)
	f.writeAs(fstest.Person, f.handleB, 0, "bb")
	f.failFlushOnB()

	f.saveOnA(0, "a")
	f.closeAndExpect("a...", "bb")

	if f.B.Losses() == 0 {
		t.Error("no loss is counted")
	}
}

func TestTasksDoNotWaitForStuckFilesOfPeople(t *testing.T) {
	for name, tc := range map[string]struct {
		writer, reader uint32
		err            fault.Kind
		wantUnsettled  bool
	}{
		"a person's stuck file": {fstest.Person, fstest.Person, fault.NoSpace, false},
		"a person's late file":  {fstest.Person, fstest.Person, fault.Unreachable, true},
		"a task reads it":       {fstest.Person, fstest.Task, fault.NoSpace, true},
		"a stuck log":           {fstest.LogWriter, fstest.Person, fault.NoSpace, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixtureWithSidecar(t)
			f.openAs(tc.reader, vfs.OpenMode{Read: true})
			h := f.openAs(tc.writer, writeOnly)
			f.writeAs(tc.writer, h, 0, "bb")

			f.Blocks.OnWrite = func([]byte) error { return tc.err }
			requireKind(t, f.B.Flush(bg, h), tc.err)

			if got := f.B.UnsettledForTasks(); slices.Contains(got, f.ino) != tc.wantUnsettled {
				t.Errorf("the unsettled files are %v", got)
			}
		})
	}
}

func TestCopyGoesToLostFoundIfOnlyTasksWroteIt(t *testing.T) {
	const beside, lostFound = "f.conflict-1", "lost+found-0/f"
	writtenBy := func(processes ...uint32) func(lateWriteFixture) {
		return func(f lateWriteFixture) {
			for _, p := range processes {
				f.writeAs(p, f.openAs(p, writeOnly), 0, "bb")
			}
		}
	}

	for name, tc := range map[string]struct {
		write    func(lateWriteFixture)
		wantPath string
	}{
		"a task":                {writtenBy(fstest.Task), lostFound},
		"the log's writer":      {writtenBy(fstest.LogWriter), lostFound},
		"a person":              {writtenBy(fstest.Person), beside},
		"a person, then a task": {writtenBy(fstest.Person, fstest.Task), beside},
		"a task, then a person": {writtenBy(fstest.Task, fstest.Person), beside},
		"an unknown program":    {writtenBy(fstest.Task, fstest.Ended), beside},
		"a person through a task's handle": {func(f lateWriteFixture) {
			f.writeAs(fstest.Person, f.openAs(fstest.Task, writeOnly), 0, "bb")
		}, beside},
		"a task after a person's commit": {func(f lateWriteFixture) {
			writtenBy(fstest.Person)(f)
			f.B.FlushAll(bg)
			writtenBy(fstest.Task)(f)
		}, lostFound},
		"a task's mapped pages": {func(f lateWriteFixture) {
			must(f.t, errorOf(f.B.WriteMapped(bg, f.openAs(fstest.Task, readWrite), 0, []byte("bb"), false)))
		}, lostFound},
		"pages that a person may have mapped": {func(f lateWriteFixture) {
			f.openAs(fstest.Person, readWrite)
			must(f.t, errorOf(f.B.WriteMapped(bg, f.openAs(fstest.Task, readWrite), 0, []byte("bb"), false)))
		}, beside},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixtureWithSidecar(t)
			tc.write(f)

			f.B.LoseDelegations()
			emptying := meta.SetAttr{Mask: meta.SetSize, Time: 1} // mapped pages would be merged with a write
			must(t, errorOf(f.A.Setattr(bg, f.ino, emptying)))
			f.B.FlushAll(bg)

			for _, place := range []string{beside, lostFound} {
				st, err := fstest.Paths(f.A).Stat(place)
				if (err == nil) != (place == tc.wantPath) ||
					(err == nil && readContent(t, f.A, meta.Ino(st.Ino)) != "bb") {
					t.Errorf("%s: %+v, %v", place, st, err)
				}
			}
		})
	}
}

func TestLateBytesOfATaskStillGoIntoTheirFile(t *testing.T) {
	f := newFixtureWithSidecar(t)
	f.handleB = f.openAs(fstest.Task, writeOnly)
	f.writeAs(fstest.Task, f.handleB, 2, "bb")
	f.failFlushOnB()

	f.saveOnA(0, "a")

	f.closeAndExpect("a.bb", "")
}

// The other mount takes a name while the creation of this mount's file is still queued.
func TestRefusedChangeIsBlamedOnItsWritersOnly(t *testing.T) {
	for name, tc := range map[string]struct {
		loser uint32
		want  []uint32
	}{
		"a task":             {fstest.Task, []uint32{fstest.Task}},
		"the log's writer":   {fstest.LogWriter, []uint32{fstest.LogWriter}},
		"a person":           {fstest.Person, nil},
		"an unknown program": {fstest.Ended, []uint32{0}},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				var blamed []uint32
				var mu sync.Mutex
				d := fstest.NewDrive(t, vfs.Options{Describe: fstest.Describe, LateLoss: func(tasks []uint32) {
					mu.Lock()
					defer mu.Unlock()
					blamed = append(blamed, tasks...)
				}})
				t.Cleanup(d.FS.Programs().AddSidecar(fstest.Sidecar))
				f := &orderFixture{Drive: d, t: t}
				work := f.mkdir(fstest.Task, meta.Root, "work")
				f.createClosed(fstest.Task, work, "harmless", resultSize)
				f.createClosed(tc.loser, work, "result", resultSize)

				must(t, errorOf(d.Meta.Apply(bg, meta.EndDelegation{Session: d.Meta.Session()})))
				must(t, errorOf(d.Meta.Apply(bg, meta.Create{Dir: work, Name: "result", Type: meta.File})))
				_ = d.FS.LogClosed(bg) // it reports the refusal

				mu.Lock()
				defer mu.Unlock()
				if got := slices.Compact(blamed); !slices.Equal(got, tc.want) {
					t.Errorf("the loss is blamed on %v, want %v", got, tc.want)
				}
			})
		})
	}
}

func TestRefusedChangeIsNotBlamedOnAnEarlierWriter(t *testing.T) {
	var blamed []uint32
	d := fstest.NewDrive(t, vfs.Options{
		Describe: fstest.Describe,
		LateLoss: func(tasks []uint32) { blamed = append(blamed, tasks...) },
	})
	t.Cleanup(d.FS.Programs().AddSidecar(fstest.Sidecar))
	f := &orderFixture{Drive: d, t: t}
	f.createClosed(fstest.Task, meta.Root, "log", resultSize)
	entry, err := d.FS.Lookup(bg, meta.Root, "log", nil)
	must(t, err)
	person := fstest.ContextOfThread(fstest.Person)
	opened, err := d.FS.Open(person, entry.Inode.Ino, vfs.OpenMode{Write: true, PID: fstest.Person})
	must(t, err)
	must(t, errorOf(d.FS.Write(person, opened.Handle, 0, []byte("late"), false)))

	d.FS.NoteLateLoss(entry.Inode.Ino)

	if len(blamed) > 0 {
		t.Errorf("the loss is blamed on %v, whose changes are in the log", blamed)
	}
}
