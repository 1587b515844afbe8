package delegate_test

import (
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

// A batch that arrives after its delegations have ended changes nothing that others have changed since.
func TestLateBatchReplacesNoChanges(t *testing.T) {
	r := newMount(t, "")
	tree := r.newDelegatedTree()
	writeFile(t, tree, "tmp", "old")
	writeFile(t, tree, "data", "old bytes")
	r.fs.FlushAll(t.Context())

	r.log.freeze()
	if err := tree.Rename("tmp", "x"); err != nil {
		t.Fatal(err)
	}
	overwriteFile(t, tree, "data", "late", 0)
	if err := tree.Truncate("data", 4); err != nil {
		t.Fatal(err)
	}

	if _, err := r.log.Local.Apply(t.Context(), meta.EndDelegation{Session: r.log.Session()}); err != nil {
		t.Fatal(err)
	}
	other := r.otherMount() // another mount has looked up x, which does not exist
	const theirs = "synced by the other mount"
	writeFile(t, other, "x", theirs)

	v, _ := r.log.At(0)
	i := inoOf(t, other, "data")
	st, err := v.Stat(i)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}

	r.log.setPaused(false)
	if err := r.manager.WaitLogged(t.Context()); err == nil {
		t.Error("no refusal was reported")
	}
	if got := readText(t, other, "x"); got != theirs {
		t.Errorf("x is %q", got)
	}
	if got := readText(t, other, "data"); got != "late" { // no other mount has written there
		t.Errorf("data is %q, written in session %x", got, st.Writer)
	}
}

// A late batch neither removes nor resets anything that others have changed in place.
func TestLateBatchUndoesNoChanges(t *testing.T) {
	r := newMount(t, "")
	tree := r.newDelegatedTree()
	for _, name := range []string{"removed", "new", "replaced", "secret", "plain"} {
		writeFile(t, tree, name, "old")
	}
	r.fs.FlushAll(t.Context())

	r.log.freeze()
	for _, err := range []error{
		tree.Remove("removed"), tree.Rename("new", "replaced"), tree.Chmod("secret", 0o644), tree.Chmod("plain", 0o640),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}

	if _, err := r.log.Local.Apply(t.Context(), meta.EndDelegation{Session: r.log.Session()}); err != nil {
		t.Fatal(err)
	}
	two, err := r.log.Local.Join(77, 1)
	if err != nil {
		t.Fatal(err)
	}

	other := subtree{fstest.Paths(newPlainFS(two, r.blocks, vfs.Options{})), "own"}
	overwriteFile(t, other, "removed", "new", 0)
	overwriteFile(t, other, "replaced", "new", 0)
	if err := other.Chmod("secret", 0o600); err != nil {
		t.Fatal(err)
	}

	r.log.setPaused(false)
	if err := r.manager.WaitLogged(t.Context()); err == nil {
		t.Error("no refusal was reported")
	}

	for _, name := range []string{"removed", "replaced"} {
		if got := readText(t, other, name); got != "new" {
			t.Errorf("%s was written by another mount and is %q", name, got)
		}
	}
	for name, want := range map[string]uint32{"secret": 0o600, "plain": 0o640} {
		if st, err := other.Stat(name); err != nil || st.Perm != want {
			t.Errorf("%s has mode %o, want %o (%v)", name, st.Perm, want, err)
		}
	}
}

// A caller that still waits for the log has been promised nothing. Its change happens after those of the other mount.
func TestAwaitedChangesFollowOtherMounts(t *testing.T) {
	r := newMount(t, "")
	tree := r.newDelegatedTree()
	for _, dir := range []string{"a", "b", "c"} { // in one directory, the calls would wait for each other
		mkdir(t, tree, dir)
	}
	for _, name := range []string{"a/source", "b/swapped", "c/written"} {
		writeFile(t, tree, name, name)
	}
	r.fs.FlushAll(t.Context())
	must(t, r.manager.WaitLogged(t.Context()))

	r.log.freeze()
	defer r.manager.WriteThrough()()
	changes := []func() error{
		func() error { return tree.Rename("a/source", "a/target") },
		func() error { return tree.Remove("b/swapped") },
		func() error { return tree.Remove("c/written") },
	}

	results := make(chan error)
	for i, change := range changes {
		go func() { results <- change() }()
		for r.manager.Status().Queue <= i {
			time.Sleep(time.Millisecond)
		}
	}

	_, err := r.log.Local.Apply(t.Context(), meta.EndDelegation{Session: r.log.Session()})
	must(t, err)
	two, err := r.log.Local.Join(77, 1)
	must(t, err)
	other := subtree{fstest.Paths(newPlainFS(two, r.blocks, vfs.Options{})), "own"}

	writeFile(t, other, "a/target", "theirs")
	must(t, other.Remove("b/swapped"))
	writeFile(t, other, "b/swapped", "theirs")
	overwriteFile(t, other, "c/written", "theirs", 0)

	r.log.setPaused(false)
	for range changes {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
	if all := describeTree(t, tree, ""); len(all) != 4 || readText(t, other, "a/target") != "a/source" {
		t.Errorf("%q", all)
	}
}

// Only an op outside a batch waits for its release. Without that, a stat after EEXIST could miss the name.
func TestAwaitedRefusalIsReleased(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx := t.Context()
		r := newMount(t, "")
		create := meta.Create{Dir: makeExistingDir(t, r.log, 4), Name: "f", Type: meta.File, Mode: 0o644}
		for _, name := range []string{"0", "1", "2", "3"} {
			must(t, fstest.Paths(r.fs).Remove("old/"+name))
		}
		time.Sleep(time.Second)

		r.log.freeze()
		result := make(chan error)
		go func() {
			_, err := r.manager.Apply(ctx, create)
			result <- err
		}()
		synctest.Wait()
		if r.manager.Status().Queue != 1 {
			t.Fatal("the create is not queued")
		}

		_, err := r.log.Local.Apply(ctx, meta.EndDelegation{Session: r.log.Session()})
		must(t, err)
		two, err := r.log.Local.Join(77, 1)
		must(t, err)
		_, err = two.Apply(ctx, create)
		must(t, err)

		before := r.log.directOps
		r.log.setPaused(false)
		err = <-result
		synctest.Wait()
		if fault.KindOf(err) != fault.Exist || r.log.directOps == before {
			t.Errorf("%v, after %d ops outside a batch", err, r.log.directOps-before)
		}
	})
}

func TestLateChangesSpareWrittenFiles(t *testing.T) {
	for name, c := range map[string]struct {
		change func(dir, doc meta.Ino) meta.Op
		events []string
	}{
		"truncate": {changesOfDoc["truncate"], []string{"/own/doc"}},
		"unlink":   {changesOfDoc["unlink"], []string{"/own/doc"}},
		"rename":   {changesOfDoc["rename"], []string{"/own/doc", "/own/doc~"}},
		"replace":  {changesOfDoc["replace"], []string{"/own/doc", "/own/draft", "rescued"}},
		"exchange": {func(dir, _ meta.Ino) meta.Op {
			op := renameOp(dir, "draft", "doc")
			op.Flags = meta.RenameExchange
			return op
		}, []string{"/own/doc", "/own/draft", "rescued"}},
	} {
		forEachLateMount(t, name, func(t *testing.T, s lateMount) {
			op := c.change(makeDoc(t, s))
			s.files.FlushAll(t.Context())

			s.log.freeze()
			must(t, applyBriefly(t, s.manager, op))
			other := s.deliverLate(t, func(other fstest.Tree, _ meta.Store) {
				overwriteFile(t, other, "doc", "newer", 0)
			})

			if doc, draft := readText(t, other, "doc"), readText(t, other, "draft"); doc != "newer" ||
				draft != "draft" {
				t.Errorf("doc has %q, and draft %q", doc, draft)
			}
			s.events.expect(t, c.events...)
		})
	}
}

// Another mount wrote the files long ago. Only a write after the removal keeps a file.
func TestLateRemovalSparesOnlyFilesWrittenSince(t *testing.T) {
	forEachLateMount(t, "unlink", func(t *testing.T, s lateMount) {
		ctx := t.Context()
		top := fstest.Paths(s.fs)
		var author meta.Store
		author, err := s.log.Local.Join(66, 1)
		must(t, err)

		apply := func(op meta.Op) {
			_, err := author.Apply(ctx, op)
			must(t, err)
		}

		dir := makeExistingDir(t, author, 9)
		var files []meta.Ino
		for i := range 9 {
			files = append(files, inoOf(t, top, fmt.Sprint("old/", i)))
			apply(meta.SetAttr{Ino: files[i], Mask: meta.SetSize, Size: 1})
		}

		for i := range files {
			if i == 4 {
				synctest.Wait() // until the directory is acquired
				s.log.freeze()
			}
			must(t, top.Remove(fmt.Sprint("old/", i)))
		}

		other := s.deliverLate(t, func(_ fstest.Tree, log meta.Store) {
			author = log
			apply(meta.SetAttr{Ino: files[5], Mask: meta.SetMode, Mode: 0o600})
			apply(meta.AcquireDelegations{Inos: files[6:7]})
			apply(meta.EndDelegation{Session: 77})
			apply(meta.Unlink{Dir: dir, Name: "7"})
			apply(truncateOp(files[8]))
		})

		if names, err := other.List("../old"); err != nil || strings.Join(names, " ") != "8" {
			t.Errorf("%q are left, %v", names, err)
		}
		s.events.expect(t, "/old/8")
	})
}
