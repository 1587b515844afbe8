package delegate_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// oldText is too long for an inode, so closes delay its flush.
var oldText = strings.Repeat("old ", 200)

// writeBackFixture is a drive on which the second mount has made "tree" with a rule for write-back caching, and "plain"
// without one. Both have the files 0 to 9, a few more, and a directory "sub" with the same files.
type writeBackFixture struct {
	t            *testing.T
	sim          *simulatedCluster
	mount, other *simulatedMount
	tree, others fstest.Tree // the drive on these two mounts
}

func runWithWriteBack(t *testing.T, test func(*testing.T, *writeBackFixture)) {
	clocktest.Run(t, func(t *testing.T) {
		sim := newSimulatedCluster(t, 1, 2)
		sim.start()
		w := &writeBackFixture{t: t, sim: sim, mount: sim.mounts[0], other: sim.mounts[1]}
		w.tree = fstest.Paths(w.mount.fs)
		w.others = fstest.Paths(w.other.fs)

		makeExistingDir(t, w.mount.log, 0) // the mounts get their leases with the first entry
		for _, dir := range []string{"tree", "tree/sub", "plain", "plain/sub"} {
			mkdir(t, w.others, dir)
			for i := range 10 {
				writeFile(t, w.others, fmt.Sprint(dir, "/", i), oldText)
				writeFile(t, w.others, fmt.Sprint(dir, "/touched", i), "")
			}
		}
		w.settle()
		if !w.other.manager.GiveUpAll(t.Context()) {
			t.Fatal("the other mount keeps delegations")
		}
		w.setRule(w.other, "tree", true)
		test(t, w)
	})
}

func (w *writeBackFixture) settle() { time.Sleep(2 * time.Second) }

// logged returns an inode as the log has it, without a recall. Its Ino is 0 if there is none.
func (w *writeBackFixture) logged(path string) meta.Inode {
	v := meta.NewView(w.mount.log.Newest())
	defer v.Close()
	st := meta.Inode{Ino: meta.Root}
	for name := range strings.SplitSeq(path, "/") {
		st, _ = v.Lookup(st.Ino, name)
	}
	return st
}

func (w *writeBackFixture) setRule(on *simulatedMount, dir string, enable bool) {
	w.t.Helper()
	_, err := on.log.Apply(w.t.Context(), meta.SetWriteBack{Dir: w.logged(dir).Ino, On: enable})
	must(w.t, err)
}

// touchFiles changes enough files of dir to acquire it in a write-back tree. The tests use other files, because one
// that is in use is not acquired.
func (w *writeBackFixture) touchFiles(dir string) {
	w.t.Helper()
	for i := range 8 {
		must(w.t, w.tree.Chtimes(fmt.Sprint(dir, "/touched", i), 1))
	}
	w.settle()
}

func (w *writeBackFixture) acquire(dir string) {
	w.t.Helper()
	w.touchFiles(dir)
	if !w.mount.manager.Delegated(w.logged(dir).Ino) {
		w.t.Fatalf("%s is not acquired", dir)
	}
}

// hasUnlogged reports whether the first mount has changes that the log lacks.
func (w *writeBackFixture) hasUnlogged() bool {
	return w.mount.manager.Status().Queue > 0 || w.mount.fs.AnyUnflushed()
}

// expectEarly checks that a change takes no round trip.
func (w *writeBackFixture) expectEarly(what string, change func() error) {
	w.t.Helper()
	start := time.Now()
	must(w.t, change())
	if took := time.Since(start); took > 0 || !w.hasUnlogged() {
		w.t.Errorf("%s waited for the log (%v)", what, took)
	}
}

// expectLogged checks that the log has a change, and all earlier ones, when it returns.
func (w *writeBackFixture) expectLogged(what string, change func() error) {
	w.t.Helper()
	must(w.t, change())
	if w.hasUnlogged() {
		w.t.Errorf("%s returned before the log had all changes", what)
	}
}

// warmUp reserves inode numbers, which takes one round trip.
func (w *writeBackFixture) warmUp() {
	must(w.t, w.tree.Chtimes("tree/0", 2))
	w.settle()
}

func writeWith(tree fstest.Tree, path string, flags fstest.Flags, text string) error {
	f, err := tree.Open(path, flags)
	if err != nil {
		return err
	}
	if flags.Append {
		err = f.Append([]byte(text))
	} else {
		_, err = f.WriteAt([]byte(text), 0)
	}
	return errors.Join(err, f.Close())
}

func (w *writeBackFixture) save(path, text string) func() error {
	return func() error { return writeWith(w.tree, path, fstest.CreateOrTruncate, text) }
}

func (w *writeBackFixture) append(path, text string) func() error {
	return func() error { return writeWith(w.tree, path, fstest.CreateOrAppend, text) }
}

func (w *writeBackFixture) chmod(path string, mode uint32) func() error {
	return func() error { return w.tree.Chmod(path, mode) }
}

func (w *writeBackFixture) expectText(path, want string) {
	w.t.Helper()
	if got := readText(w.t, w.others, path); got != want {
		w.t.Errorf("the other mount reads %q in %s, want %q", got, path, want)
	}
}

func TestAcquiredWriteBackDirectoryAnswersEarly(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.expectLogged("a save before the acquisition", w.save("tree/9", oldText))
		w.acquire("tree")
		w.warmUp()
		text := strings.Repeat("new ", 100)

		w.expectEarly("a new file", w.save("tree/new", text))
		w.expectEarly("an overwrite", w.save("tree/1", text))
		w.expectEarly("an append", w.append("tree/2", text))
		w.expectEarly("a second append", w.append("tree/2", text))
		w.expectEarly("chmod g+w", w.chmod("tree/3", 0o777))
		w.expectEarly("a rename", func() error { return w.tree.Rename("tree/4", "tree/sub/moved") })
		w.expectEarly("mkdir", func() error { return w.tree.Mkdir("tree/dir") })

		w.expectText("tree/new", text)
		w.expectText("tree/1", text)
		w.expectText("tree/2", oldText+text+text)
		w.expectText("tree/sub/moved", oldText)
	})
}

func TestFileChangesAcquireOnlyWriteBackTrees(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.touchFiles("plain")
		for range 20 {
			must(t, w.tree.Chtimes("tree/0", 1))
			must(t, w.tree.Chtimes("tree/1", 1))
		}
		w.settle()
		if held := w.mount.manager.Status().Held; held != 0 {
			t.Errorf("the mount has acquired %d inodes", held)
		}

		w.setRule(w.other, "plain/sub", true)
		w.acquire("tree")
		w.acquire("plain/sub") // as part of a series, which would go on with the parent
		if w.mount.manager.Delegated(w.logged("plain").Ino) {
			t.Error("the mount has acquired a directory above the tree")
		}
	})
}

func TestCreatesAcquireOnlyDirectories(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		for i := range 8 {
			must(t, w.tree.Symlink("target", fmt.Sprint("tree/link", i)))
		}
		w.settle()
		if !w.mount.manager.Delegated(w.logged("tree/sub").Ino) || w.mount.manager.Delegated(w.logged("tree/1").Ino) {
			t.Error("want the subdirectory acquired, but no existing file")
		}
	})
}

func TestFilesWithSeveralNamesKeepTheDefault(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		must(t, w.others.Link("tree/8", "plain/eight"))
		w.acquire("tree")
		w.expectLogged("an append to a file with two names", w.append("tree/8", oldText))

		must(t, w.tree.Link("tree/9", "tree/nine"))
		w.expectLogged("an append after a link", w.append("tree/9", oldText))
	})
}

func TestLinkFlushesItsFileFirst(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		must(t, w.save("tree/temporary", oldText)())
		must(t, w.tree.Link("tree/temporary", "tree/object"))
		if w.mount.fs.AnyUnflushed() {
			t.Error("the link is queued before the commit of its file")
		}
	})
}

func TestNameChangesThroughTheLogFollowClosedFiles(t *testing.T) {
	for name, change := range map[string]func(fstest.Tree) error{
		"move out":       func(tree fstest.Tree) error { return tree.Rename("tree/2", "plain/x") },
		"move in":        func(tree fstest.Tree) error { return tree.Rename("plain/2", "tree/sub/x") },
		"link out":       func(tree fstest.Tree) error { return tree.Link("tree/2", "plain/x") },
		"move to new":    func(tree fstest.Tree) error { return tree.Rename("tree/2", "new/x") },
		"link to new":    func(tree fstest.Tree) error { return tree.Link("tree/2", "new/x") },
		"not acquired":   func(tree fstest.Tree) error { return tree.Symlink("x", "tree/late/x") },
		"rename the top": func(tree fstest.Tree) error { return tree.Rename("tree", "renamed") },
	} {
		t.Run(name, func(t *testing.T) {
			runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
				w.acquire("tree")
				mkdir(t, w.tree, "new")
				top := w.logged("tree") // its rule would end at a directory of another owner
				late := meta.Create{Dir: top.Ino, Name: "late", Type: meta.Dir, Mode: 0o755, UID: top.UID}
				_, err := w.mount.log.Apply(t.Context(), late)
				must(t, err)
				w.warmUp()

				w.expectEarly("an append", w.append("tree/1", oldText))
				w.expectEarly("a chmod, which gives up the slot", w.chmod("tree/1", 0o777))
				w.expectLogged(name, func() error { return change(w.tree) })
			})
		})
	}
}

func TestNameChangeFlushesNoUnrelatedTree(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.setRule(w.other, "plain", true)
		w.acquire("tree")
		w.warmUp()
		w.expectEarly("an append", w.append("tree/1", oldText))

		must(t, w.tree.Symlink("x", "plain/link"))

		if got := w.logged("tree/1").Size; got != int64(len(oldText)) {
			t.Errorf("the log has %d bytes of the other tree's file, want %d", got, len(oldText))
		}
	})
}

// git links an object and then appends its name to the reflog, so the log must never have the append without the link.
func TestWritesNeverOvertakeNameChanges(t *testing.T) {
	for name, prepare := range map[string]func(*writeBackFixture){
		"file is not delegated": func(w *writeBackFixture) {
			must(w.t, w.mount.manager.GiveUp(w.t.Context(), w.logged("tree/1").Ino))
		},
		"file has an earlier slot": func(w *writeBackFixture) { must(w.t, w.append("tree/1", oldText)()) },
	} {
		t.Run(name, func(t *testing.T) {
			runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
				w.acquire("tree")
				w.warmUp()
				prepare(w)
				size := w.logged("tree/1").Size + int64(len(oldText))

				// This slot stays empty, like that of a slow flush, and holds back the name.
				w.mount.manager.ReserveSlot(w.logged("tree/2").Ino)
				w.expectEarly("a new name", func() error { return w.tree.Symlink("x", "tree/object") })
				appended := make(chan error)
				go func() { appended <- w.append("tree/1", oldText+"object")() }()

				for deadline := time.Now().Add(time.Minute); w.logged("tree/1").Size <= size; {
					if time.Sleep(time.Millisecond); time.Now().After(deadline) {
						t.Fatal("the log never gets the append")
					}
				}
				if w.logged("tree/object").Ino == 0 {
					t.Error("the log has the append, but not the earlier name")
				}
				must(t, <-appended)
			})
		})
	}
}

func TestFileMovedOutOfTheTreeKeepsTheDefault(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		must(t, w.save("tree/new", oldText)())
		for _, name := range []string{"1", "new"} {
			must(t, w.tree.Rename("tree/"+name, "plain/moved"+name))
			w.expectLogged("an append", w.append("plain/moved"+name, oldText))
		}
	})
}

func TestEndOfTheRuleFlushesAndEndsDelegations(t *testing.T) {
	type end struct {
		change func(*writeBackFixture)
		dir    string // where "tree/sub" is afterwards
	}
	for name, end := range map[string]end{
		"removed here":      {func(w *writeBackFixture) { w.setRule(w.mount, "tree", false) }, "tree/sub"},
		"removed elsewhere": {func(w *writeBackFixture) { w.setRule(w.other, "tree", false) }, "tree/sub"},
		"moved here":        {func(w *writeBackFixture) { must(w.t, w.tree.Rename("tree/sub", "out")) }, "out"},
		"commit=close above": {func(w *writeBackFixture) {
			op := meta.SetAttr{Ino: w.logged("tree").Ino, Mask: meta.SetLayout, Layout: w.logged("tree").Layout}
			op.Layout.CommitClose = true
			_, err := w.other.log.Apply(w.t.Context(), op)
			must(w.t, err)
		}, "tree/sub"},
	} {
		t.Run(name, func(t *testing.T) {
			runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
				w.acquire("tree/sub")
				must(t, w.save("tree/sub/new", oldText)())
				w.expectEarly("an append", w.append("tree/sub/1", oldText))

				w.expectLogged(name, func() error { end.change(w); return nil })
				for _, name := range []string{"", "/new", "/1", "/9"} {
					if st := w.logged(end.dir + name); st.Ino == 0 || st.DelegatedTo != 0 {
						t.Errorf("%s%s is inode %d, delegated to %d", end.dir, name, st.Ino, st.DelegatedTo)
					}
				}
				w.expectLogged("a later append", w.append(end.dir+"/1", oldText))
			})
		})
	}
}

func TestMoveOutOnAnotherMountFlushesTheHolder(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree/sub")
		must(t, w.append("tree/sub/1", oldText)())
		must(t, w.mount.manager.EndAll(t.Context(), []meta.Ino{w.logged("tree/sub").Ino})) // so it needs no recall

		w.expectLogged("the move", func() error { return w.others.Rename("tree/sub", "out") })
		if st := w.logged("out/9"); st.DelegatedTo != 0 {
			t.Error("a file of the moved directory is still delegated")
		}
	})
}

// The proposer of a rule may die before its second recall.
func TestHolderNoticesTheEndOfTheRule(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		_, err := w.other.log.Local.Apply(t.Context(), meta.SetWriteBack{Dir: w.logged("tree").Ino})
		must(t, err)

		w.expectLogged("an append", w.append("tree/1", oldText))
		w.expectLogged("a new file", w.save("tree/new", oldText))
	})
}

func TestTruncationWithoutAVersionWaits(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		w.warmUp()
		w.expectEarly("an extension", func() error { return w.tree.Truncate("tree/1", 5000) })
		w.expectLogged("a partial truncation", func() error { return w.tree.Truncate("tree/2", 10) })

		setTrashRetention(t, w.mount.log.fakeLog, 0)
		var f fstest.File
		w.expectLogged("emptying without a trash", func() (err error) {
			f, err = w.tree.Open("tree/3", fstest.CreateOrTruncate)
			return err
		})
		w.expectLogged("its close", func() error {
			_, err := f.WriteAt([]byte(oldText), 0)
			return errors.Join(err, f.Close())
		})
	})
}

func TestTakingAccessAwayWaits(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		w.warmUp()
		ino := w.logged("tree/3").Ino
		w.expectLogged("chmod 600", w.chmod("tree/1", 0o600))
		w.expectLogged("chmod 700 of a directory", w.chmod("tree/sub", 0o700))
		w.expectLogged("the sticky bit", w.chmod("tree/sub", 0o1700))
		w.expectLogged("chown", func() error {
			_, err := w.mount.fs.Setattr(t.Context(), ino, meta.SetAttr{Mask: meta.SetUID, UID: 4711})
			return err
		})
		w.expectLogged("an ACL that denies", func() error {
			const list = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x00\x00\x05\x00\x00\x00" +
				"\x04\x00\x07\x00\xff\xff\xff\xff" + "\x10\x00\x07\x00\xff\xff\xff\xff" +
				"\x20\x00\x07\x00\xff\xff\xff\xff"
			op := meta.SetXattr{Name: meta.AccessACL, Value: []byte(list)}
			return w.mount.fs.Setxattr(t.Context(), vfs.Caller{}, ino, op)
		})

		w.expectEarly("an append", w.append("tree/2", oldText))
		must(t, w.tree.Chmod("tree/2", 0o600))
		if mode := w.logged("tree/2").Mode; mode != 0o600 {
			t.Errorf("after a chmod of a file with a delayed flush the log has the mode %o", mode)
		}
	})
}

// A file that loses write-back caching while it is open must not keep a chmod for its close.
func TestTakingAccessAwayFromDemotedFileWaits(t *testing.T) {
	for name, demote := range map[string]func(*writeBackFixture) (path string, err error){
		"truncated": func(w *writeBackFixture) (string, error) { return "tree/1", w.tree.Truncate("tree/1", 10) },
		"linked":    func(w *writeBackFixture) (string, error) { return "tree/1", w.tree.Link("tree/1", "tree/x") },
		"moved out": func(w *writeBackFixture) (string, error) { return "plain/x", w.tree.Rename("tree/1", "plain/x") },
	} {
		t.Run(name, func(t *testing.T) {
			runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
				w.acquire("tree")
				f, err := w.tree.Open("tree/1", fstest.CreateOrAppend)
				must(t, err)
				defer f.Close()
				path, err := demote(w)
				must(t, err)

				must(t, w.tree.Chmod(path, 0o600))
				if mode := w.logged(path).Mode; mode != 0o600 {
					t.Errorf("the log has the mode %o, want 600", mode)
				}
			})
		})
	}
}

func TestCreatorTakesAccessAwayEarly(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		w.warmUp()
		must(t, w.save("tree/queued", oldText)())
		w.expectEarly("a chmod while the creation is queued", w.chmod("tree/queued", 0o600))

		f, err := w.tree.Open("tree/open", fstest.CreateOrTruncate)
		must(t, err)
		w.settle()
		w.expectEarly("a chmod while the creator has the file open", w.chmod("tree/open", 0o600))

		_, err = f.WriteAt([]byte(oldText), 0)
		must(t, errors.Join(err, f.Close(), w.tree.Chmod("tree/open", 0o400)))
		if mode := w.logged("tree/open").Mode; mode != 0o400 {
			t.Errorf("after a chmod of the closed file the log has the mode %o", mode)
		}
	})
}

func TestSyncsCoverWriteBackTrees(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		w.warmUp()
		w.expectEarly("an append", w.append("tree/1", oldText))
		w.expectLogged("fsync", func() error {
			f, err := w.tree.Open("tree/1", fstest.ReadOnly)
			must(t, err)
			return errors.Join(f.Sync(), f.Close())
		})

		w.expectEarly("an append", w.append("tree/2", oldText))
		w.expectLogged("the flush of wait durable", func() error { return w.mount.fs.LogClosed(t.Context()) })

		defer w.mount.manager.WriteThrough()()
		defer w.mount.fs.WriteThrough()()
		w.expectLogged("an append during a snapshot", w.append("tree/3", oldText))
	})
}

func TestReaderLeavesTheDelayedFlushAlone(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		must(t, w.append("tree/1", oldText)())
		opened, err := w.mount.fs.Open(t.Context(), w.logged("tree/1").Ino, vfs.OpenMode{Read: true})
		must(t, err)
		w.mount.fs.Release(opened.Handle)

		synctest.Wait()
		if !w.mount.fs.AnyUnflushed() {
			t.Error("the reader has flushed the file")
		}
	})
}

// Tasks and restores report success after these calls.
func TestSuccessNeedsTheClosedFiles(t *testing.T) {
	for name, finish := range map[string]func(context.Context, *vfs.FS) error{
		"task": func(ctx context.Context, fs *vfs.FS) error { return fs.LogForTasks(ctx) },
		"restore": func(ctx context.Context, fs *vfs.FS) error {
			dir, err := fs.Opendir(ctx, meta.Root)
			if err != nil {
				return err
			}
			defer fs.Release(dir)
			return fs.Fsyncdir(ctx, dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				mount := newMount(t, t.TempDir())
				tree := mount.startJournaledTree(t)
				_, err := mount.log.Apply(t.Context(), meta.SetWriteBack{Dir: meta.Root, On: true})
				must(t, err)

				full := mount.fillDrive()
				writeFile(t, tree, "result", oldText)
				if err := finish(t.Context(), mount.fs); !errors.Is(err, fault.NoSpace) {
					t.Errorf("on a full drive: %v, want %v", err, fault.NoSpace)
				}
				must(t, fstest.Paths(mount.fs).Symlink("stuck bytes", "hold up no name"))

				full.Store(false)
				time.Sleep(2 * time.Minute)
				writeFile(t, tree, "later", oldText)
				must(t, finish(t.Context(), mount.fs))
				if mount.fs.AnyUnflushed() || mount.manager.Status().Queue > 0 {
					t.Error("the log lacks changes")
				}
			})
		})
	}
}

// The last writer of an acquired file is often another machine. That is no conflict.
func TestLateChangesOfAcquiredFiles(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		w.warmUp()
		w.mount.setIsolated(true)
		for _, name := range []string{"1", "2"} {
			must(t, w.append("tree/"+name, "late")())
		}
		time.Sleep(time.Minute)
		must(t, writeWith(w.others, "tree/2", fstest.CreateOrTruncate, "newer"))

		w.mount.setIsolated(false)
		time.Sleep(time.Minute)
		w.expectText("tree/1", oldText+"late")
		w.expectText("tree/2", "newer")
	})
}

func TestRedoInWriteBackTree(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		journalDir := t.TempDir()
		mount := newMount(t, journalDir)
		must(t, mount.manager.BeginJournal(t.Context(), mount.log.Session()))
		otherLog, err := mount.log.Join(77, 1)
		must(t, err)
		other := fstest.Paths(newPlainFS(otherLog, mount.blocks, vfs.Options{}))
		mkdir(t, other, "tree")
		for i := range 8 {
			writeFile(t, other, fmt.Sprint("tree/", i), oldText)
		}
		_, err = mount.log.Apply(t.Context(), meta.SetWriteBack{Dir: inoOf(t, other, "tree"), On: true})
		must(t, err)
		tree := fstest.Paths(mount.fs)
		for i := range 8 {
			must(t, tree.Chtimes(fmt.Sprint("tree/", i), 1))
			time.Sleep(100 * time.Millisecond)
		}

		mount.log.setPaused(true)
		must(t, writeWith(tree, "tree/1", fstest.CreateOrAppend, "committed"))
		writeFile(t, tree, "tree/taken", "mine")
		time.Sleep(300 * time.Millisecond)
		must(t, writeWith(tree, "tree/2", fstest.CreateOrAppend, "recorded"))
		successor := mount.startSuccessor(journalDir)
		_, err = successor.log.Apply(t.Context(), meta.EndDelegation{Session: mount.log.Session()})
		must(t, err)
		writeFile(t, other, "tree/taken", "theirs")
		replayJournal(t, successor, successor.leftovers)

		for path, want := range map[string]string{
			"tree/1":                oldText + "committed",
			"tree/2":                oldText + "recorded",
			"tree/taken":            "theirs",
			"tree/taken.conflict-1": "mine",
		} {
			if got := readText(t, other, path); got != want {
				t.Errorf("%s has %q, want %q", path, got, want)
			}
		}
	})
}

func TestTakingTurnsAcquiresRarely(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		for turn := range 100 {
			tree := []fstest.Tree{w.tree, w.others}[turn%2]
			for i := range 10 {
				must(t, writeWith(tree, fmt.Sprint("tree/", i), fstest.CreateOrAppend, "x"))
			}
			time.Sleep(time.Second)
		}

		w.expectText("tree/9", oldText+strings.Repeat("x", 100))
		if w.sim.acquires == 0 || w.sim.acquires > 12 {
			t.Errorf("%d acquisitions in 100 turns, want 1 to 12", w.sim.acquires)
		}
	})
}

func TestOnlyWriteBackByRuleIsReportedAsPromotion(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.touchFiles("plain")
		mkdir(t, w.tree, "plain/new")
		if w.mount.wasPromoted.Load() {
			t.Error("a promotion is reported outside of the tree")
		}

		w.acquire("tree")
		if !w.mount.wasPromoted.Load() {
			t.Error("no promotion is reported in the tree")
		}
	})
}
