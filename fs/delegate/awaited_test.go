package delegate_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/delegate"
	"dfs/fs/fstest"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// changesOfDoc are ops in a directory with the files doc and draft, and the directory sub.
var changesOfDoc = map[string]func(dir, doc meta.Ino) meta.Op{
	"truncate": func(_, doc meta.Ino) meta.Op { return truncateOp(doc) },
	"unlink":   func(dir, _ meta.Ino) meta.Op { return meta.Unlink{Dir: dir, Name: "doc"} },
	"rmdir":    func(dir, _ meta.Ino) meta.Op { return meta.Rmdir{Dir: dir, Name: "sub"} },
	"create":   func(dir, _ meta.Ino) meta.Op { return meta.Create{Dir: dir, Name: "doc.lock", Type: meta.File} },
	"link":     func(dir, doc meta.Ino) meta.Op { return meta.Link{Ino: doc, Dir: dir, Name: "doc~"} },
	"rename":   func(dir, _ meta.Ino) meta.Op { return renameOp(dir, "doc", "doc~") },
	"replace":  func(dir, _ meta.Ino) meta.Op { return renameOp(dir, "draft", "doc") },
}

func truncateOp(ino meta.Ino) meta.Op { return meta.SetAttr{Ino: ino, Mask: meta.SetSize} }

func renameOp(dir meta.Ino, from, to string) meta.Rename {
	return meta.Rename{OldDir: dir, OldName: from, NewDir: dir, NewName: to}
}

func makeDoc(t *testing.T, tree fstest.Tree) (dir, doc meta.Ino) {
	writeFile(t, tree, "doc", "whole")
	writeFile(t, tree, "draft", "draft")
	mkdir(t, tree, "sub")
	return inoOf(t, tree, ""), inoOf(t, tree, "doc")
}

// applyBriefly gives up if op waits for a frozen log.
func applyBriefly(t *testing.T, m *delegate.Manager, op meta.Op) error {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err := m.Apply(ctx, op)
	return err
}

// queueFailedOp freezes the log, and leaves op in the queue after its caller has got an error.
func (m *mountFixture) queueFailedOp(t *testing.T, op meta.Op) {
	t.Helper()
	m.log.freeze()
	defer m.manager.WriteThrough()()
	before := m.manager.Status().Queue
	if err := applyBriefly(t, m.manager, op); !errors.Is(err, fault.Timeout) || m.manager.Status().Queue != before+1 {
		t.Fatalf("%v, with %+v", err, m.manager.Status())
	}
}

func TestFailedCallHasNoLaterEffect(t *testing.T) {
	for name, change := range changesOfDoc {
		forEachLateMount(t, name, func(t *testing.T, mount lateMount) {
			op := change(makeDoc(t, mount))
			mount.manualFS.FlushAll(t.Context())
			before := describeTree(t, mount, "")

			mount.queueFailedOp(t, op)
			other := mount.deliverLate(t, func(fstest.Tree, meta.Store) {})

			if after := describeTree(t, other, ""); !slices.Equal(after, before) {
				t.Errorf("%q has become %q", before, after)
			}
			mount.events.expect(t)
		})
	}
}

// A flush drops the bytes of a file that this mount has removed.
func TestFailedRemovalKeepsClosedBytes(t *testing.T) {
	forEachLateMount(t, "unlink", func(t *testing.T, mount lateMount) {
		mount.log.freeze()
		writeFile(t, mount, "doc", "closed")
		mount.queueFailedOp(t, meta.Unlink{Dir: inoOf(t, mount, ""), Name: "doc"})
		if got := readText(t, mount.deliverLate(t, func(fstest.Tree, meta.Store) {}), "doc"); got != "closed" {
			t.Errorf("doc has %q", got)
		}
	})
}

func TestCallsWaitForTheOutcomeOfAFailedOp(t *testing.T) {
	for delegationEnded, wantSize := range map[bool]int64{false: 0, true: 5} {
		clocktest.Run(t, func(t *testing.T) {
			mount := newMount(t, "")
			tree := mount.startJournaledTree(t)
			_, doc := makeDoc(t, tree)
			mount.fs.FlushAll(t.Context())
			mount.queueFailedOp(t, truncateOp(doc))

			results := make(chan error, 2)
			go func() {
				attr, err := mount.fs.Getattr(t.Context(), doc)
				if attr.Inode.Size != wantSize {
					t.Errorf("doc has %d bytes, want %d", attr.Inode.Size, wantSize)
				}
				results <- err
			}()
			go func() {
				_, err := mount.manager.Apply(t.Context(), meta.SetAttr{Ino: doc, Mask: meta.SetMode, Mode: 0o600})
				results <- err
			}()

			must(t, tree.Remove("draft")) // other files do not wait
			synctest.Wait()
			if len(results) > 0 {
				t.Error("a call has returned before the verdict")
			}

			if delegationEnded {
				_, err := mount.log.Local.Apply(t.Context(), meta.EndDelegation{Session: mount.log.Session()})
				must(t, err)
			}
			mount.log.setPaused(false)
			must(t, errors.Join(<-results, <-results))
		})
	}
}

func TestReadOnlyMountShowsNoFailedCall(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, "")
		tree := mount.startJournaledTree(t)
		_, doc := makeDoc(t, tree)
		mount.fs.FlushAll(t.Context())
		mount.queueFailedOp(t, truncateOp(doc))
		mount.log.readOnly.Store(true)
		if got := readText(t, tree, "doc"); got != "whole" {
			t.Errorf("doc has %q", got)
		}
		mount.log.setPaused(false)
	})
}

// The overlay still has the creation of a file when the state gets its awaited rename.
func TestAwaitedRenameNeverShowsBothNames(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, "")
		tree := mount.startJournaledTree(t)
		dir := inoOf(t, tree, "")
		mkdir(t, tree, "a")

		var names []string
		mount.log.afterBatch = func() { names, _ = tree.List("") }
		defer mount.manager.WriteThrough()()
		_, err := mount.manager.Apply(t.Context(), renameOp(dir, "a", "b"))

		slices.Sort(names)
		if err != nil || !slices.Equal(names, []string{"b", "first"}) {
			t.Errorf("%q, %v", names, err)
		}
		mount.log.afterBatch = nil
	})
}

// endingLease ends as soon as a condition holds.
type endingLease struct {
	alwaysLeased
	endCondition *atomic.Pointer[func() bool]
}

func (l endingLease) LeaseUntil() (time.Duration, bool) {
	hasEnded := l.endCondition.Load()
	return time.Hour, hasEnded == nil || !(*hasEnded)()
}

func TestOpFailsIfLeaseEndsDuringJournalWrite(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var endCondition atomic.Pointer[func() bool]
		wrapCoherence := func(l alwaysLeased) delegate.CoherenceDriver { return endingLease{l, &endCondition} }
		l, manager, fs, j, tree := startCustomMount(t, wrapCoherence, delegate.Options{}, 0)
		_, doc := makeDoc(t, tree)
		fs.FlushAll(t.Context())

		l.freeze()
		endCondition.Store(new(func() bool { return j.Live() > 0 }))
		if err := applyBriefly(t, manager, truncateOp(doc)); err == nil || j.Live() != 2 {
			t.Errorf("%v, with %d records", err, j.Live())
		}

		_, err := l.Local.Apply(t.Context(), meta.EndDelegation{Session: l.Session()})
		must(t, err)
		l.setPaused(false)
		must(t, manager.WaitLogged(t.Context()))
		if got := readText(t, tree, "doc"); got != "whole" || j.Live() != 0 {
			t.Errorf("doc has %q, and the journal %d records", got, j.Live())
		}
	})
}

func TestOpsBesideAnExclusiveLockWaitForTheLog(t *testing.T) {
	for name, change := range changesOfDoc {
		for _, state := range []string{"exclusive", "shared", "released", "elsewhere"} {
			clocktest.Run(t, func(t *testing.T) {
				ctx := t.Context()
				mount := newMount(t, "")
				tree := mount.startJournaledTree(t)
				dir, doc := makeDoc(t, tree)
				lockedPath := "db"
				if state == "elsewhere" {
					lockedPath = mkdir(t, tree, "other") + "/db"
				}

				writeFile(t, tree, lockedPath, "")
				db, err := mount.fs.Open(ctx, inoOf(t, tree, lockedPath), vfs.OpenMode{Read: true, Write: true})
				must(t, err)
				defer mount.fs.Release(db.Handle)

				l := lock.Lock{Owner: lock.Owner{ID: 1}, Write: state != "shared", End: 1}
				must(t, mount.fs.Locks().Lock(ctx, db.Handle, l, false, nil))
				if state == "released" {
					must(t, mount.fs.Locks().Unlock(ctx, db.Handle, l))
				}
				mount.fs.FlushAll(ctx)

				mount.log.freeze()
				defer mount.log.setPaused(false)
				// The first op sets the present size.
				must(t, applyBriefly(t, mount.manager, meta.SetAttr{Ino: doc, Mask: meta.SetSize, Size: 5}))
				if err := applyBriefly(t, mount.manager, change(dir, doc)); (err != nil) != (state == "exclusive") {
					t.Errorf("%s, with a lock that is %s: %v", name, state, err)
				}
			})
		}
	}
}

// The case is `flock lock sh -c 'echo 42 > counter'`, just before the network link fails.
func TestCloseBesideALockReachesTheLog(t *testing.T) {
	for lockedPath, wantWait := range map[string]bool{"lock": true, "counter": true, "other/lock": false} {
		clocktest.Run(t, func(t *testing.T) {
			ctx := t.Context()
			mount := newMount(t, t.TempDir())
			tree := mount.startJournaledTree(t)
			mkdir(t, tree, "other")
			for _, name := range []string{"lock", "counter", "other/lock"} {
				writeFile(t, tree, name, "41")
			}

			mount.fs.FlushAll(ctx)
			holder, err := mount.fs.Open(ctx, inoOf(t, tree, lockedPath), vfs.OpenMode{Read: true})
			must(t, err)
			defer mount.fs.Release(holder.Handle)
			l := lock.Lock{Owner: lock.Owner{ID: 1}, Write: true, End: 1}
			must(t, mount.fs.Locks().Lock(ctx, holder.Handle, l, false, nil))

			counter, err := mount.fs.Open(ctx, inoOf(t, tree, "counter"), vfs.OpenMode{Write: true, Trunc: true})
			must(t, err)
			defer mount.fs.Release(counter.Handle)
			_, err = mount.fs.Write(ctx, counter.Handle, 0, []byte("42"), false)
			must(t, err)

			mount.log.freeze()
			closed := make(chan error, 1)
			go func() { closed <- mount.fs.Flush(ctx, counter.Handle) }()
			synctest.Wait()

			if returnedEarly := len(closed) > 0; returnedEarly == wantWait {
				t.Errorf("with a lock on %s, the close was answered early: %v", lockedPath, returnedEarly)
			}
			mount.log.setPaused(false)
			must(t, <-closed)
		})
	}
}
