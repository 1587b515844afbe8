package delegate_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/level"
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
func (r *mountFixture) queueFailedOp(t *testing.T, op meta.Op) {
	t.Helper()
	r.log.freeze()
	defer r.manager.WriteThrough()()
	before := r.manager.Status().Queue
	if err := applyBriefly(t, r.manager, op); !errors.Is(err, fault.Timeout) || r.manager.Status().Queue != before+1 {
		t.Fatalf("%v, with %+v", err, r.manager.Status())
	}
}

func TestFailedCallHasNoLaterEffect(t *testing.T) {
	for name, change := range changesOfDoc {
		forEachLateMount(t, name, func(t *testing.T, s lateMount) {
			op := change(makeDoc(t, s))
			s.files.FlushAll(t.Context())
			before := describeTree(t, s, "")

			s.queueFailedOp(t, op)
			other := s.deliverLate(t, func(fstest.Tree, meta.Store) {})

			if after := describeTree(t, other, ""); !slices.Equal(after, before) {
				t.Errorf("%q has become %q", before, after)
			}
			s.events.expect(t)
		})
	}
}

// A flush drops the bytes of a file that this mount has removed.
func TestFailedRemovalKeepsClosedBytes(t *testing.T) {
	forEachLateMount(t, "unlink", func(t *testing.T, s lateMount) {
		s.log.freeze()
		writeFile(t, s, "doc", "closed")
		s.queueFailedOp(t, meta.Unlink{Dir: inoOf(t, s, ""), Name: "doc"})
		if got := readText(t, s.deliverLate(t, func(fstest.Tree, meta.Store) {}), "doc"); got != "closed" {
			t.Errorf("doc has %q", got)
		}
	})
}

func TestCallsWaitForTheOutcomeOfAFailedOp(t *testing.T) {
	for ended, size := range map[bool]int64{false: 0, true: 5} {
		clocktest.Run(t, func(t *testing.T) {
			r := newMount(t, "")
			tree := r.startJournaledTree(t)
			_, doc := makeDoc(t, tree)
			r.fs.FlushAll(t.Context())
			r.queueFailedOp(t, truncateOp(doc))

			results := make(chan error, 2)
			go func() {
				a, err := r.fs.Getattr(t.Context(), doc)
				if a.Inode.Size != size {
					t.Errorf("doc has %d bytes, want %d", a.Inode.Size, size)
				}
				results <- err
			}()
			go func() {
				_, err := r.manager.Apply(t.Context(), meta.SetAttr{Ino: doc, Mask: meta.SetMode, Mode: 0o600})
				results <- err
			}()

			must(t, tree.Remove("draft")) // other files do not wait
			synctest.Wait()
			if len(results) > 0 {
				t.Error("a call has returned before the verdict")
			}

			if ended {
				_, err := r.log.Local.Apply(t.Context(), meta.EndDelegation{Session: r.log.Session()})
				must(t, err)
			}
			r.log.setPaused(false)
			must(t, errors.Join(<-results, <-results))
		})
	}
}

func TestReadOnlyMountShowsNoFailedCall(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newMount(t, "")
		tree := r.startJournaledTree(t)
		_, doc := makeDoc(t, tree)
		r.fs.FlushAll(t.Context())
		r.queueFailedOp(t, truncateOp(doc))
		r.log.readOnly.Store(true)
		if got := readText(t, tree, "doc"); got != "whole" {
			t.Errorf("doc has %q", got)
		}
		r.log.setPaused(false)
	})
}

// The overlay still has the creation of a file when the state gets its awaited rename.
func TestAwaitedRenameNeverShowsBothNames(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newMount(t, "")
		tree := r.startJournaledTree(t)
		dir := inoOf(t, tree, "")
		mkdir(t, tree, "a")

		var names []string
		r.log.afterBatch = func() { names, _ = tree.List("") }
		defer r.manager.WriteThrough()()
		_, err := r.manager.Apply(t.Context(), renameOp(dir, "a", "b"))

		slices.Sort(names)
		if err != nil || !slices.Equal(names, []string{"b", "first"}) {
			t.Errorf("%q, %v", names, err)
		}
		r.log.afterBatch = nil
	})
}

// endingLease ends as soon as a condition holds.
type endingLease struct {
	alwaysLeased
	over *atomic.Pointer[func() bool]
}

func (l endingLease) LeaseUntil() (time.Duration, bool) {
	over := l.over.Load()
	return time.Hour, over == nil || !(*over)()
}

func TestOpFailsIfLeaseEndsDuringJournalWrite(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var over atomic.Pointer[func() bool]
		coherence := func(l alwaysLeased) delegate.CoherenceDriver { return endingLease{l, &over} }
		l, m, fs, j, tree := startCustomMount(t, coherence, delegate.Options{}, 0)
		raiseFormatLevel(t, l.Local, level.Newest)
		_, doc := makeDoc(t, tree)
		fs.FlushAll(t.Context())

		l.freeze()
		over.Store(new(func() bool { return j.Live() > 0 }))
		if err := applyBriefly(t, m, truncateOp(doc)); err == nil || j.Live() != 2 {
			t.Errorf("%v, with %d records", err, j.Live())
		}

		_, err := l.Local.Apply(t.Context(), meta.EndDelegation{Session: l.Session()})
		must(t, err)
		l.setPaused(false)
		must(t, m.WaitLogged(t.Context()))
		if got := readText(t, tree, "doc"); got != "whole" || j.Live() != 0 {
			t.Errorf("doc has %q, and the journal %d records", got, j.Live())
		}
	})
}

// Older peers could not read the conditions of an op.
func TestOpsHaveNoConditionsBelowTheirLevel(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newMountAtLevel(t, "", level.NoSurprises-1)
		r.log.refuse = func(op meta.Op) bool {
			_, tried := op.(meta.ConditionalOp)
			return tried
		}
		tree := r.startJournaledTree(t)
		makeDoc(t, tree)
		must(t, tree.Remove("draft"))
		must(t, r.manager.WaitLogged(t.Context()))
		defer r.manager.WriteThrough()()
		must(t, tree.Remove("doc"))
	})
}

func TestOpsBesideAnExclusiveLockWaitForTheLog(t *testing.T) {
	for name, change := range changesOfDoc {
		for _, state := range []string{"exclusive", "shared", "released", "elsewhere"} {
			clocktest.Run(t, func(t *testing.T) {
				ctx := t.Context()
				r := newMount(t, "")
				tree := r.startJournaledTree(t)
				dir, doc := makeDoc(t, tree)
				locked := "db"
				if state == "elsewhere" {
					locked = mkdir(t, tree, "other") + "/db"
				}

				writeFile(t, tree, locked, "")
				db, err := r.fs.Open(ctx, inoOf(t, tree, locked), vfs.OpenMode{Read: true, Write: true})
				must(t, err)
				defer r.fs.Release(db.Handle)

				l := lock.Lock{Owner: lock.Owner{ID: 1}, Write: state != "shared", End: 1}
				must(t, r.fs.Locks().Lock(ctx, db.Handle, l, false, nil))
				if state == "released" {
					must(t, r.fs.Locks().Unlock(ctx, db.Handle, l))
				}
				r.fs.FlushAll(ctx)

				r.log.freeze()
				defer r.log.setPaused(false)
				// The first op sets the present size.
				must(t, applyBriefly(t, r.manager, meta.SetAttr{Ino: doc, Mask: meta.SetSize, Size: 5}))
				if err := applyBriefly(t, r.manager, change(dir, doc)); (err != nil) != (state == "exclusive") {
					t.Errorf("%s, with a lock that is %s: %v", name, state, err)
				}
			})
		}
	}
}

// As in `flock lock sh -c 'echo 42 > counter'`, just before the link goes.
func TestCloseBesideALockReachesTheLog(t *testing.T) {
	for locked, waits := range map[string]bool{"lock": true, "counter": true, "other/lock": false} {
		clocktest.Run(t, func(t *testing.T) {
			ctx := t.Context()
			r := newMount(t, t.TempDir())
			tree := r.startJournaledTree(t)
			mkdir(t, tree, "other")
			for _, name := range []string{"lock", "counter", "other/lock"} {
				writeFile(t, tree, name, "41")
			}

			r.fs.FlushAll(ctx)
			holder, err := r.fs.Open(ctx, inoOf(t, tree, locked), vfs.OpenMode{Read: true})
			must(t, err)
			defer r.fs.Release(holder.Handle)
			l := lock.Lock{Owner: lock.Owner{ID: 1}, Write: true, End: 1}
			must(t, r.fs.Locks().Lock(ctx, holder.Handle, l, false, nil))

			counter, err := r.fs.Open(ctx, inoOf(t, tree, "counter"), vfs.OpenMode{Write: true, Trunc: true})
			must(t, err)
			defer r.fs.Release(counter.Handle)
			_, err = r.fs.Write(ctx, counter.Handle, 0, []byte("42"), false)
			must(t, err)

			r.log.freeze()
			closed := make(chan error, 1)
			go func() { closed <- r.fs.Flush(ctx, counter.Handle) }()
			synctest.Wait()

			if early := len(closed) > 0; early == waits {
				t.Errorf("with a lock on %s, the close was answered early: %v", locked, early)
			}
			r.log.setPaused(false)
			must(t, <-closed)
		})
	}
}
