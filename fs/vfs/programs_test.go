package vfs_test

import (
	"slices"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// newFixtureWithSidecar returns a fixture whose late mount has a sidecar, and does not have the file open.
func newFixtureWithSidecar(t *testing.T) lateWriteFixture {
	r := newLateWriteFixture(t)
	r.B.Release(r.handleB)
	t.Cleanup(r.B.Programs().AddSidecar(fstest.Sidecar))
	return r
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
	for name, c := range map[string]struct {
		writer, reader uint32
		counts         bool
	}{
		"people":                   {fstest.Person, fstest.Person, false},
		"the log's writer":         {fstest.LogWriter, fstest.Person, false},
		"a task writes":            {fstest.Task, fstest.Person, true},
		"a task reads":             {fstest.Person, fstest.Task, true},
		"the sidecar writes":       {fstest.Sidecar, fstest.Person, true},
		"an unknown program reads": {fstest.Person, fstest.Ended, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixtureWithSidecar(t)
			r.openAs(c.reader, vfs.OpenMode{Read: true})
			other := r.openAs(c.writer, writeOnly)
			r.handleB = r.openAs(c.writer, writeOnly)
			r.writeAs(c.writer, r.handleB, 0, "bb")

			r.failFlushOnB()

			if got := r.B.Losses(); (got > 0) != c.counts {
				t.Errorf("%d losses", got)
			}
			requireKind(t, r.B.Flush(bg, other), fault.Unreachable)
		})
	}
}

func TestConflictCopyOfAPersonCountsAsLoss(t *testing.T) {
	r := newFixtureWithSidecar(t)
	r.handleB = r.openAs(fstest.Person, writeOnly)
	r.writeAs(fstest.Person, r.handleB, 0, "bb")
	r.failFlushOnB()

	r.saveOnA(0, "a")
	r.closeAndExpect("a...", "bb")

	if r.B.Losses() == 0 {
		t.Error("no loss is counted")
	}
}

func TestTasksDoNotWaitForStuckFilesOfPeople(t *testing.T) {
	for name, c := range map[string]struct {
		writer, reader uint32
		err            fault.Kind
		waits          bool
	}{
		"a person's stuck file": {fstest.Person, fstest.Person, fault.NoSpace, false},
		"a person's late file":  {fstest.Person, fstest.Person, fault.Unreachable, true},
		"a task reads it":       {fstest.Person, fstest.Task, fault.NoSpace, true},
		"a stuck log":           {fstest.LogWriter, fstest.Person, fault.NoSpace, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixtureWithSidecar(t)
			r.openAs(c.reader, vfs.OpenMode{Read: true})
			h := r.openAs(c.writer, writeOnly)
			r.writeAs(c.writer, h, 0, "bb")

			r.Blocks.OnWrite = func([]byte) error { return c.err }
			requireKind(t, r.B.Flush(bg, h), c.err)

			if got := r.B.UnsettledForTasks(); slices.Contains(got, r.ino) != c.waits {
				t.Errorf("the unsettled files are %v", got)
			}
		})
	}
}

func TestCopyGoesToLostFoundIfOnlyTasksWroteIt(t *testing.T) {
	const beside, lostFound = "f.conflict-1", "lost+found-0/f"
	writtenBy := func(processes ...uint32) func(lateWriteFixture) {
		return func(r lateWriteFixture) {
			for _, p := range processes {
				r.writeAs(p, r.openAs(p, writeOnly), 0, "bb")
			}
		}
	}

	for name, c := range map[string]struct {
		write func(lateWriteFixture)
		place string
	}{
		"a task":                {writtenBy(fstest.Task), lostFound},
		"the log's writer":      {writtenBy(fstest.LogWriter), lostFound},
		"a person":              {writtenBy(fstest.Person), beside},
		"a person, then a task": {writtenBy(fstest.Person, fstest.Task), beside},
		"a task, then a person": {writtenBy(fstest.Task, fstest.Person), beside},
		"an unknown program":    {writtenBy(fstest.Task, fstest.Ended), beside},
		"a person through a task's handle": {func(r lateWriteFixture) {
			r.writeAs(fstest.Person, r.openAs(fstest.Task, writeOnly), 0, "bb")
		}, beside},
		"a task after a person's commit": {func(r lateWriteFixture) {
			writtenBy(fstest.Person)(r)
			r.B.FlushAll(bg)
			writtenBy(fstest.Task)(r)
		}, lostFound},
		"a task's mapped pages": {func(r lateWriteFixture) {
			must(r.t, errorOf(r.B.WriteMapped(bg, r.openAs(fstest.Task, readWrite), 0, []byte("bb"), false)))
		}, lostFound},
		"pages that a person may have mapped": {func(r lateWriteFixture) {
			r.openAs(fstest.Person, readWrite)
			must(r.t, errorOf(r.B.WriteMapped(bg, r.openAs(fstest.Task, readWrite), 0, []byte("bb"), false)))
		}, beside},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixtureWithSidecar(t)
			c.write(r)

			r.B.LoseDelegations()
			r.saveOnA(0, "a")
			r.B.FlushAll(bg)

			for _, place := range []string{beside, lostFound} {
				st, err := fstest.Paths(r.A).Stat(place)
				if (err == nil) != (place == c.place) || (err == nil && readContent(t, r.A, meta.Ino(st.Ino)) != "bb") {
					t.Errorf("%s: %+v, %v", place, st, err)
				}
			}
		})
	}
}

func TestLateBytesOfATaskStillGoIntoTheirFile(t *testing.T) {
	r := newFixtureWithSidecar(t)
	r.handleB = r.openAs(fstest.Task, writeOnly)
	r.writeAs(fstest.Task, r.handleB, 2, "bb")
	r.failFlushOnB()

	r.saveOnA(0, "a")

	r.closeAndExpect("a.bb", "")
}
