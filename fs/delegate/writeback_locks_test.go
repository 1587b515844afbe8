package delegate_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// lockFile takes an exclusive lock, as flock does if whole is set, and as fcntl does otherwise.
func (w *writeBackFixture) lockFile(on *simulatedMount, path string, whole bool) (unlock func()) {
	w.t.Helper()
	ctx := w.t.Context()
	opened, err := on.fs.Open(ctx, inoOf(w.t, fstest.Paths(on.fs), path), vfs.OpenMode{Read: true, Write: true})
	must(w.t, err)
	l := lock.Lock{Owner: lock.Owner{ID: 1}, Write: true, Whole: whole, End: lock.EndOfAll}
	must(w.t, on.fs.Locks().Lock(ctx, opened.Handle, l, false, nil))
	return func() {
		must(w.t, on.fs.Locks().Unlock(ctx, opened.Handle, l))
		on.fs.Release(opened.Handle)
	}
}

// The case is `flock lock sh -c 'echo 42 > counter'` with old files, just before the network link fails.
func TestCounterBesideALockSurvivesALostLinkInWriteBackTree(t *testing.T) {
	for name, whole := range map[string]bool{"flock": true, "fcntl": false} {
		t.Run(name, func(t *testing.T) {
			runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
				w.acquire("tree")
				w.warmUp()
				w.expectEarly("a save without the lock", w.save("tree/1", oldText+"41"))
				w.settle()

				unlock := w.lockFile(w.mount, "tree/2", whole)
				must(t, w.save("tree/1", oldText+"42")())
				unlock()
				w.mount.setIsolated(true)
				time.Sleep(time.Minute)

				w.expectText("tree/1", oldText+"42")
			})
		})
	}
}

// SQLite commits by removing or emptying its journal, and does not sync the directory.
func TestJournalOfALockedDatabaseWaitsInWriteBackTree(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		w.warmUp()

		unlock := w.lockFile(w.mount, "tree/0", false)
		w.expectLogged("a new journal", w.save("tree/journal", oldText))
		w.expectLogged("its removal", func() error { return w.tree.Remove("tree/journal") })
		w.expectLogged("emptying an old journal", func() error { return w.tree.Truncate("tree/1", 0) })
		w.expectLogged("removing an old journal", func() error { return w.tree.Remove("tree/2") })
		w.expectEarly("a save in another directory", w.save("tree/sub/1", oldText))

		unlock()
		w.expectEarly("a removal after the unlock", func() error { return w.tree.Remove("tree/3") })
	})
}

// The log may not have kept a version of the old bytes, so the new ones must not be late.
func TestCloseWaitsAfterTruncationThroughTheLog(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		w.warmUp()
		top := w.logged("tree")
		late := meta.Create{Dir: top.Ino, Name: "late", Type: meta.Dir, Mode: 0o755, UID: top.UID}
		created, err := w.mount.log.Apply(t.Context(), late)
		must(t, err)
		setTrashRetention(t, w.mount.log.fakeLog, 0)
		ino := w.logged("tree/1").Ino

		// This move stays in the tree, but goes through the log. So do all ops on the file until it returns.
		moved := make(chan error)
		go func() {
			move := meta.Rename{OldDir: top.Ino, OldName: "1", NewDir: created.Inode.Ino, NewName: "1"}
			_, err := w.mount.manager.Apply(t.Context(), move)
			moved <- err
		}()
		synctest.Wait()
		_, err = w.mount.manager.Apply(t.Context(), meta.SetAttr{Ino: ino, Mask: meta.SetSize})
		must(t, errors.Join(err, <-moved))

		w.expectLogged("the close", w.append("tree/late/1", oldText))
	})
}

func TestUnlockWithoutALeaseDoesNotWaitForQueuedOps(t *testing.T) {
	runWithWriteBack(t, func(t *testing.T, w *writeBackFixture) {
		w.acquire("tree")
		w.warmUp()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		fs := w.mount.fs
		ino := inoOf(t, w.tree, "tree/2")
		opened, err := fs.Open(ctx, ino, vfs.OpenMode{Read: true, Write: true})
		must(t, err)
		defer fs.Release(opened.Handle)
		l := lock.Lock{Owner: lock.Owner{ID: 1}, Write: true, End: lock.EndOfAll}
		must(t, fs.Locks().Lock(ctx, opened.Handle, l, false, nil))

		w.mount.setIsolated(true)
		defer w.mount.setIsolated(false)
		must(t, fs.Setxattr(ctx, fstest.CurrentUser, ino, meta.SetXattr{Name: "user.state", Value: []byte("new")}))
		time.Sleep(10 * time.Second)
		if !w.mount.manager.HasQueuedOps(ino) {
			t.Fatal("the change is not queued")
		}

		must(t, fs.Locks().Unlock(ctx, opened.Handle, l))
	})
}
