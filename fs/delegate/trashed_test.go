package delegate_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/fs/delegate"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// longText is too long to travel in a commit.
var longText = strings.Repeat("0123456789", 100)

// trashFixture is a mount with a new directory, on a drive with a trash.
type trashFixture struct {
	t       *testing.T
	log     *fakeLog
	manager *delegate.Manager
	fs      *vfs.FS
	tree    fstest.Tree
}

func newTrashFixture(t *testing.T) *trashFixture {
	f := &trashFixture{t: t}
	inUse := func(ino meta.Ino) bool { return f.fs.InUse(ino) }
	f.log, f.manager, f.fs, _, f.tree = startCustomMount(t, plainCoherence, delegate.Options{InUse: inUse}, 0)
	setTrashRetention(t, f.log, 3600)
	return f
}

func setTrashRetention(t *testing.T, l *fakeLog, seconds meta.TrashRetention) {
	t.Helper()
	_, err := l.Local.Apply(t.Context(), meta.SetTrashRetention{Dir: meta.Root, Keep: seconds})
	must(t, err)
}

// loggedInode returns an inode as other mounts find it.
func loggedInode(t *testing.T, l *fakeLog, ino meta.Ino) meta.Inode {
	t.Helper()
	v, err := l.At(0)
	must(t, err)
	defer v.Close()
	st, err := v.Stat(ino)
	must(t, err)
	return st
}

// writeFlushedFile writes a file, and lets its delayed flush end.
func (f *trashFixture) writeFlushedFile(name string) meta.Ino {
	writeFile(f.t, f.tree, name, longText)
	time.Sleep(2 * time.Second)
	return inoOf(f.t, f.tree, name)
}

// removalEndsDelegation removes a name, and reports whether its inode is undelegated as soon as the log has the
// removal.
func (f *trashFixture) removalEndsDelegation(name string) bool {
	ino := inoOf(f.t, f.tree, name)
	must(f.t, f.tree.Remove(name))
	must(f.t, f.manager.WaitLogged(f.t.Context()))
	return loggedInode(f.t, f.log, ino).DelegatedTo == 0
}

// Each peer applies one op for each removal.
func TestRemovalsEndTheirDelegations(t *testing.T) {
	const count = 100
	clocktest.Run(t, func(t *testing.T) {
		fixture := newTrashFixture(t)
		for i := range count {
			writeFile(t, fixture.tree, mkdir(t, fixture.tree, fmt.Sprint(i))+"/f", "text")
		}
		time.Sleep(5 * time.Second)

		var endedCount atomic.Int32
		fixture.log.mu.Lock()
		fixture.log.ops = 0
		fixture.log.directOps = 0
		fixture.log.beforeOp = func(op meta.Op) {
			if end, ok := op.(meta.EndDelegation); ok {
				endedCount.Add(int32(len(end.Inos)))
			}
		}
		fixture.log.mu.Unlock()

		for i := range count {
			must(t, fixture.tree.Remove(fmt.Sprint(i, "/f")))
			must(t, fixture.tree.Rmdir(fmt.Sprint(i)))
		}
		time.Sleep(time.Minute)

		fixture.log.mu.Lock()
		defer fixture.log.mu.Unlock()
		if fixture.log.ops != 2*count || endedCount.Load() != 0 || fixture.log.directOps != 0 {
			t.Errorf("%d ops in batches, and %d others that end %d delegations", fixture.log.ops,
				fixture.log.directOps, endedCount.Load())
		}
		if held := fixture.manager.Status().Held; held != 1 {
			t.Errorf("%d inodes are delegated, want only the directory", held)
		}
	})
}

// Once the delegation has ended, another machine can restore the file without a recall. So the delegation must last
// until all bytes of the file are in the log.
func TestRemovalKeepsTheDelegationOfAFileInUse(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare   func(fixture *trashFixture)
		wantEnded bool
	}{
		"closed and flushed": {func(*trashFixture) {}, true},
		"with another name":  {func(fixture *trashFixture) { must(fixture.t, fixture.tree.Link("f", "g")) }, false},
		"without a trash":    {func(fixture *trashFixture) { setTrashRetention(fixture.t, fixture.log, 0) }, false},
		"in the journal": {func(fixture *trashFixture) {
			writeFile(fixture.t, fixture.tree, "f", longText)
		}, false},
		"open": {func(fixture *trashFixture) {
			_, err := fixture.tree.Open("f", fstest.Flags{Read: true})
			must(fixture.t, err)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				fixture := newTrashFixture(t)
				fixture.writeFlushedFile("f")
				tc.prepare(fixture)
				if got := fixture.removalEndsDelegation("f"); got != tc.wantEnded {
					t.Errorf("the removal has ended the delegation: %t", got)
				}
			})
		})
	}
}

// A program finds a file just before its removal, and opens it just after. Its close then waits for the log.
func TestFileOpenedDuringItsRemovalIsNotDelegated(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fixture := newTrashFixture(t)
		ino := fixture.writeFlushedFile("f")
		must(t, fixture.tree.Remove("f"))
		opened, err := fixture.fs.Open(t.Context(), ino, vfs.OpenMode{Write: true})
		must(t, err)

		_, err = fixture.fs.Write(t.Context(), opened.Handle, 5000, []byte(longText), false)
		must(t, err)
		must(t, fixture.fs.Flush(t.Context(), opened.Handle))
		fixture.fs.Release(opened.Handle)
		if st := loggedInode(t, fixture.log, ino); st.Size != 6000 || !st.InTrash() || st.DelegatedTo != 0 {
			t.Errorf("after the close the log has %+v", st)
		}
	})
}

// Programs write to files while another removes them. A removed file is never left undelegated without its bytes.
func TestRemovalRacingWithAWriterLosesNoBytes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fixture := newTrashFixture(t)
		for i := range 200 {
			name := fmt.Sprint(i)
			ino := fixture.writeFlushedFile(name)
			var programs sync.WaitGroup
			programs.Go(func() {
				if err := fixture.tree.Remove(name); err != nil {
					t.Error(err)
				}
			})

			opened, err := fixture.fs.Open(t.Context(), ino, vfs.OpenMode{Write: true})
			must(t, err)
			_, err = fixture.fs.Write(t.Context(), opened.Handle, 5000, []byte(longText), false)
			must(t, err)
			must(t, fixture.fs.Flush(t.Context(), opened.Handle))
			fixture.fs.Release(opened.Handle)
			programs.Wait()

			must(t, fixture.manager.WaitLogged(t.Context()))
			if st := loggedInode(t, fixture.log, ino); st.DelegatedTo == 0 && st.Size != 6000 {
				t.Fatalf("the log has %+v", st)
			}
		}
	})
}

// The log refuses a removal that was to end a delegation. The file stays usable, and the mount can still rest.
func TestDelegationOutlastsARefusedRemoval(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fixture := newTrashFixture(t)
		ino := fixture.writeFlushedFile("f")

		fixture.log.mu.Lock()
		fixture.log.refuse = func(meta.Op) bool { return true }
		fixture.log.mu.Unlock()
		must(t, fixture.tree.Remove("f"))
		if err := fixture.manager.WaitLogged(t.Context()); err == nil {
			t.Fatal("the log has not refused the removal")
		}

		if got := readText(t, fixture.tree, "f"); got != longText {
			t.Errorf("the file has %.40q", got)
		}

		fixture.log.mu.Lock()
		fixture.log.refuse = nil
		fixture.log.mu.Unlock()
		time.Sleep(5 * time.Second)
		if !fixture.manager.GiveUpAll(t.Context()) || loggedInode(t, fixture.log, ino).DelegatedTo != 0 {
			t.Errorf("the mount cannot rest: %+v", fixture.manager.Status())
		}
	})
}

// A recall of a removed file waits for the queued removal. Then another machine can restore the file.
func TestRemovedFileIsRestorableAfterARecall(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fixture := newTrashFixture(t)
		ino := fixture.writeFlushedFile("f")
		must(t, fixture.tree.Remove("f"))
		must(t, fixture.fs.AnswerRecall(t.Context(), ino))
		restoreElsewhere(t, fixture.log, "back")
		if got := readText(t, fstest.Paths(fixture.fs), "back"); got != longText {
			t.Errorf("the restored file has %.40q", got)
		}
	})
}

// restoreElsewhere lets another session restore the only entry of the trash into the root.
func restoreElsewhere(t *testing.T, l *fakeLog, name string) {
	t.Helper()
	v := meta.NewView(l.Newest())
	defer v.Close()
	retentions, err := v.TrashRetentions()
	must(t, err)

	var entries []meta.TrashEntry
	for _, keep := range retentions {
		page, err := v.TrashAfter(meta.TrashKey{Keep: keep}, 10)
		must(t, err)
		entries = slices.Concat(entries, page)
	}
	if len(entries) != 1 {
		t.Fatalf("the trash has %+v", entries)
	}

	other, err := l.Local.Join(777, 0)
	must(t, err)
	_, err = other.Apply(t.Context(), meta.RestoreFromTrash{
		Names: []meta.RestoreTarget{{Key: entries[0].Key, To: meta.NameInDir{Dir: meta.Root, Name: name}}}})
	must(t, err)
}

// The daemon dies while a file's commit and its removal are only in the journal.
func TestRemovalIsReplayedAfterItsBytes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		mount := newMount(t, dir)
		setTrashRetention(t, mount.log, 3600)
		tree := mount.newDelegatedTree()
		must(t, mount.manager.BeginJournal(t.Context(), mount.log.Session()))

		mount.log.setPaused(true)
		writeFile(t, tree, "f", longText)
		ino := inoOf(t, tree, "f")
		time.Sleep(500 * time.Millisecond)
		must(t, tree.Remove("f"))
		if mount.manager.Delegated(ino) {
			t.Fatal("the removal does not end the delegation")
		}

		leftovers := mount.readLeftovers(dir)
		successor := mount.startSuccessor("")
		replayJournal(t, successor, leftovers)
		restoreElsewhere(t, successor.log, "back")
		if got := readText(t, fstest.Paths(successor.fs), "back"); got != longText {
			t.Errorf("the restored file has %.40q", got)
		}
		mount.events.expect(t)
	})
}
