package delegate_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/level"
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

func newTrashFixture(t *testing.T, format uint32) *trashFixture {
	r := &trashFixture{t: t}
	inUse := func(ino meta.Ino) bool { return r.fs.InUse(ino) }
	r.log, r.manager, r.fs, _, r.tree = startCustomMount(t, plainCoherence, delegate.Options{InUse: inUse}, 0)
	raiseFormatLevel(t, r.log.Local, format)
	setTrashRetention(t, r.log, 3600)
	return r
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
func (r *trashFixture) writeFlushedFile(name string) meta.Ino {
	writeFile(r.t, r.tree, name, longText)
	time.Sleep(2 * time.Second)
	return inoOf(r.t, r.tree, name)
}

// removalEndsDelegation removes a name, and reports whether its inode is undelegated as soon as the log has the
// removal.
func (r *trashFixture) removalEndsDelegation(name string) bool {
	ino := inoOf(r.t, r.tree, name)
	must(r.t, r.tree.Remove(name))
	must(r.t, r.manager.WaitLogged(r.t.Context()))
	return loggedInode(r.t, r.log, ino).DelegatedTo == 0
}

// Each peer applies one op for each removal. Below level.WayBack it must read and write each inode again.
func TestRemovalsEndTheirDelegations(t *testing.T) {
	const count = 100
	for format, wantEnds := range map[uint32]int32{level.WayBack: 0, level.Everyday: 2 * count} {
		clocktest.Run(t, func(t *testing.T) {
			r := newTrashFixture(t, format)
			for i := range count {
				writeFile(t, r.tree, mkdir(t, r.tree, fmt.Sprint(i))+"/f", "text")
			}
			time.Sleep(5 * time.Second)

			var ends atomic.Int32
			r.log.mu.Lock()
			r.log.ops = 0
			r.log.directOps = 0
			r.log.beforeOp = func(op meta.Op) {
				if end, is := op.(meta.EndDelegation); is {
					ends.Add(int32(len(end.Inos)))
				}
			}
			r.log.mu.Unlock()

			for i := range count {
				must(t, r.tree.Remove(fmt.Sprint(i, "/f")))
				must(t, r.tree.Rmdir(fmt.Sprint(i)))
			}
			time.Sleep(time.Minute)

			r.log.mu.Lock()
			defer r.log.mu.Unlock()
			if r.log.ops != 2*count || ends.Load() != wantEnds || (wantEnds == 0 && r.log.directOps != 0) {
				t.Errorf("level %d: %d ops in batches, and %d others that end %d delegations", format, r.log.ops,
					r.log.directOps, ends.Load())
			}
			if held := r.manager.Status().Held; held != 1 {
				t.Errorf("level %d: %d inodes are delegated, want only the directory", format, held)
			}
		})
	}
}

// Another machine restores a file without a recall once its delegation has ended. So that waits for all its bytes.
func TestRemovalKeepsTheDelegationOfAFileInUse(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(r *trashFixture)
		ends    bool
	}{
		"closed and flushed": {func(*trashFixture) {}, true},
		"with another name":  {func(r *trashFixture) { must(r.t, r.tree.Link("f", "g")) }, false},
		"without a trash":    {func(r *trashFixture) { setTrashRetention(r.t, r.log, 0) }, false},
		"in the journal":     {func(r *trashFixture) { writeFile(r.t, r.tree, "f", longText) }, false},
		"open": {func(r *trashFixture) {
			_, err := r.tree.Open("f", fstest.Flags{Read: true})
			must(r.t, err)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				r := newTrashFixture(t, level.Newest)
				r.writeFlushedFile("f")
				test.prepare(r)
				if got := r.removalEndsDelegation("f"); got != test.ends {
					t.Errorf("the removal has ended the delegation: %t", got)
				}
			})
		})
	}
}

// A program finds a file just before its removal, and opens it just after. Its close then waits for the log.
func TestFileOpenedDuringItsRemovalIsNotDelegated(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newTrashFixture(t, level.Newest)
		ino := r.writeFlushedFile("f")
		must(t, r.tree.Remove("f"))
		opened, err := r.fs.Open(t.Context(), ino, vfs.OpenMode{Write: true})
		must(t, err)

		_, err = r.fs.Write(t.Context(), opened.Handle, 5000, []byte(longText), false)
		must(t, err)
		must(t, r.fs.Flush(t.Context(), opened.Handle))
		r.fs.Release(opened.Handle)
		if st := loggedInode(t, r.log, ino); st.Size != 6000 || !st.InTrash() || st.DelegatedTo != 0 {
			t.Errorf("after the close the log has %+v", st)
		}
	})
}

// Programs write to files while another removes them. A removed file is never left undelegated without its bytes.
func TestRemovalRacingWithAWriterLosesNoBytes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newTrashFixture(t, level.Newest)
		for i := range 200 {
			name := fmt.Sprint(i)
			ino := r.writeFlushedFile(name)
			var programs sync.WaitGroup
			programs.Go(func() {
				if err := r.tree.Remove(name); err != nil {
					t.Error(err)
				}
			})

			opened, err := r.fs.Open(t.Context(), ino, vfs.OpenMode{Write: true})
			must(t, err)
			_, err = r.fs.Write(t.Context(), opened.Handle, 5000, []byte(longText), false)
			must(t, err)
			must(t, r.fs.Flush(t.Context(), opened.Handle))
			r.fs.Release(opened.Handle)
			programs.Wait()

			must(t, r.manager.WaitLogged(t.Context()))
			if st := loggedInode(t, r.log, ino); st.DelegatedTo == 0 && st.Size != 6000 {
				t.Fatalf("the log has %+v", st)
			}
		}
	})
}

// The log refuses a removal that was to end a delegation. The file stays usable, and the mount can still rest.
func TestDelegationOutlastsARefusedRemoval(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newTrashFixture(t, level.Newest)
		ino := r.writeFlushedFile("f")

		r.log.mu.Lock()
		r.log.refuse = func(meta.Op) bool { return true }
		r.log.mu.Unlock()
		must(t, r.tree.Remove("f"))
		if err := r.manager.WaitLogged(t.Context()); err == nil {
			t.Fatal("the log has not refused the removal")
		}

		if got := readText(t, r.tree, "f"); got != longText {
			t.Errorf("the file has %.40q", got)
		}

		r.log.mu.Lock()
		r.log.refuse = nil
		r.log.mu.Unlock()
		time.Sleep(5 * time.Second)
		if !r.manager.GiveUpAll(t.Context()) || loggedInode(t, r.log, ino).DelegatedTo != 0 {
			t.Errorf("the mount cannot rest: %+v", r.manager.Status())
		}
	})
}

// A recall of a removed file waits for the queued removal. Then another machine can restore the file.
func TestRemovedFileIsRestorableAfterARecall(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newTrashFixture(t, level.Newest)
		ino := r.writeFlushedFile("f")
		must(t, r.tree.Remove("f"))
		must(t, r.fs.AnswerRecall(t.Context(), ino))
		restoreElsewhere(t, r.log, "back")
		if got := readText(t, fstest.Paths(r.fs), "back"); got != longText {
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
		some, err := v.TrashAfter(meta.TrashKey{Keep: keep}, 10)
		must(t, err)
		entries = slices.Concat(entries, some)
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
		r := newMount(t, dir)
		setTrashRetention(t, r.log, 3600)
		tree := r.newDelegatedTree()
		must(t, r.manager.BeginJournal(t.Context(), r.log.Session()))

		r.log.setPaused(true)
		writeFile(t, tree, "f", longText)
		ino := inoOf(t, tree, "f")
		time.Sleep(500 * time.Millisecond)
		must(t, tree.Remove("f"))
		if r.manager.Delegated(ino) {
			t.Fatal("the removal does not end the delegation")
		}

		left := r.readLeftovers(dir)
		next := r.startSuccessor("")
		replayJournal(t, next, left)
		restoreElsewhere(t, next.log, "back")
		if got := readText(t, fstest.Paths(next.fs), "back"); got != longText {
			t.Errorf("the restored file has %.40q", got)
		}
		r.events.expect(t)
	})
}
