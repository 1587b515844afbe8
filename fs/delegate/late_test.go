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
	mount := newMount(t, "")
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "tmp", "old")
	writeFile(t, tree, "data", "old bytes")
	mount.fs.FlushAll(t.Context())

	mount.log.freeze()
	if err := tree.Rename("tmp", "x"); err != nil {
		t.Fatal(err)
	}
	overwriteFile(t, tree, "data", "late", 0)
	if err := tree.Truncate("data", 4); err != nil {
		t.Fatal(err)
	}

	if _, err := mount.log.Local.Apply(t.Context(), meta.EndDelegation{Session: mount.log.Session()}); err != nil {
		t.Fatal(err)
	}
	other := mount.otherMount() // another mount has looked up x, which does not exist
	const otherText = "synced by the other mount"
	writeFile(t, other, "x", otherText)

	v, _ := mount.log.At(0)
	ino := inoOf(t, other, "data")
	st, err := v.Stat(ino)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}

	mount.log.setPaused(false)
	if err := mount.manager.WaitLogged(t.Context()); err == nil {
		t.Error("no refusal was reported")
	}
	if got := readText(t, other, "x"); got != otherText {
		t.Errorf("x is %q", got)
	}
	if got := readText(t, other, "data"); got != "late" { // no other mount has written there
		t.Errorf("data is %q, written in session %x", got, st.Writer)
	}
}

// A late batch neither removes nor resets anything that others have changed in place.
func TestLateBatchUndoesNoChanges(t *testing.T) {
	mount := newMount(t, "")
	tree := mount.newDelegatedTree()
	for _, name := range []string{"removed", "new", "replaced", "secret", "plain"} {
		writeFile(t, tree, name, "old")
	}
	mount.fs.FlushAll(t.Context())

	mount.log.freeze()
	for _, err := range []error{
		tree.Remove("removed"), tree.Rename("new", "replaced"), tree.Chmod("secret", 0o644), tree.Chmod("plain", 0o640),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}

	if _, err := mount.log.Local.Apply(t.Context(), meta.EndDelegation{Session: mount.log.Session()}); err != nil {
		t.Fatal(err)
	}
	otherLog, err := mount.log.Local.Join(77, 1)
	if err != nil {
		t.Fatal(err)
	}

	other := subtree{fstest.Paths(newPlainFS(otherLog, mount.blocks, vfs.Options{})), "own"}
	overwriteFile(t, other, "removed", "new", 0)
	overwriteFile(t, other, "replaced", "new", 0)
	if err := other.Chmod("secret", 0o600); err != nil {
		t.Fatal(err)
	}

	mount.log.setPaused(false)
	if err := mount.manager.WaitLogged(t.Context()); err == nil {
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
	mount := newMount(t, "")
	tree := mount.newDelegatedTree()
	for _, dir := range []string{"a", "b", "c"} { // in one directory, the calls would wait for each other
		mkdir(t, tree, dir)
	}
	for _, name := range []string{"a/source", "b/swapped", "c/written"} {
		writeFile(t, tree, name, name)
	}
	mount.fs.FlushAll(t.Context())
	must(t, mount.manager.WaitLogged(t.Context()))

	mount.log.freeze()
	defer mount.manager.WriteThrough()()
	changes := []func() error{
		func() error { return tree.Rename("a/source", "a/target") },
		func() error { return tree.Remove("b/swapped") },
		func() error { return tree.Remove("c/written") },
	}

	results := make(chan error)
	for i, change := range changes {
		go func() { results <- change() }()
		for mount.manager.Status().Queue <= i {
			time.Sleep(time.Millisecond)
		}
	}

	_, err := mount.log.Local.Apply(t.Context(), meta.EndDelegation{Session: mount.log.Session()})
	must(t, err)
	otherLog, err := mount.log.Local.Join(77, 1)
	must(t, err)
	other := subtree{fstest.Paths(newPlainFS(otherLog, mount.blocks, vfs.Options{})), "own"}

	writeFile(t, other, "a/target", "theirs")
	must(t, other.Remove("b/swapped"))
	writeFile(t, other, "b/swapped", "theirs")
	overwriteFile(t, other, "c/written", "theirs", 0)

	mount.log.setPaused(false)
	for range changes {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
	if description := describeTree(t, tree, ""); len(description) != 4 || readText(t, other, "a/target") != "a/source" {
		t.Errorf("%q", description)
	}
}

// Only an op outside a batch waits for its release. Without that, a stat after EEXIST could miss the name.
func TestAwaitedRefusalIsReleased(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx := t.Context()
		mount := newMount(t, "")
		create := meta.Create{Dir: makeExistingDir(t, mount.log, 4), Name: "f", Type: meta.File, Mode: 0o644}
		for _, name := range []string{"0", "1", "2", "3"} {
			must(t, fstest.Paths(mount.fs).Remove("old/"+name))
		}
		time.Sleep(time.Second)

		mount.log.freeze()
		result := make(chan error)
		go func() {
			_, err := mount.manager.Apply(ctx, create)
			result <- err
		}()
		synctest.Wait()
		if mount.manager.Status().Queue != 1 {
			t.Fatal("the create is not queued")
		}

		_, err := mount.log.Local.Apply(ctx, meta.EndDelegation{Session: mount.log.Session()})
		must(t, err)
		otherLog, err := mount.log.Local.Join(77, 1)
		must(t, err)
		_, err = otherLog.Apply(ctx, create)
		must(t, err)

		before := mount.log.directOps
		mount.log.setPaused(false)
		err = <-result
		synctest.Wait()
		if fault.KindOf(err) != fault.Exist || mount.log.directOps == before {
			t.Errorf("%v, after %d ops outside a batch", err, mount.log.directOps-before)
		}
	})
}

func TestLateChangesSpareWrittenFiles(t *testing.T) {
	for name, tc := range map[string]struct {
		change     func(dir, doc meta.Ino) meta.Op
		wantEvents []string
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
		forEachLateMount(t, name, func(t *testing.T, mount lateMount) {
			op := tc.change(makeDoc(t, mount))
			mount.manualFS.FlushAll(t.Context())

			mount.log.freeze()
			must(t, applyBriefly(t, mount.manager, op))
			other := mount.deliverLate(t, func(other fstest.Tree, _ meta.Store) {
				overwriteFile(t, other, "doc", "newer", 0)
			})

			if doc, draft := readText(t, other, "doc"), readText(t, other, "draft"); doc != "newer" ||
				draft != "draft" {
				t.Errorf("doc has %q, and draft %q", doc, draft)
			}
			mount.events.expect(t, tc.wantEvents...)
		})
	}
}

// Another mount wrote the files long ago. Only a write after the removal keeps a file.
func TestLateRemovalSparesOnlyFilesWrittenSince(t *testing.T) {
	forEachLateMount(t, "unlink", func(t *testing.T, mount lateMount) {
		ctx := t.Context()
		root := fstest.Paths(mount.fs)
		var author meta.Store
		author, err := mount.log.Local.Join(66, 1)
		must(t, err)

		apply := func(op meta.Op) {
			_, err := author.Apply(ctx, op)
			must(t, err)
		}

		dir := makeExistingDir(t, author, 9)
		var files []meta.Ino
		for i := range 9 {
			files = append(files, inoOf(t, root, fmt.Sprint("old/", i)))
			apply(meta.SetAttr{Ino: files[i], Mask: meta.SetSize, Size: 1})
		}

		for i := range files {
			if i == 4 {
				synctest.Wait() // until the directory is acquired
				mount.log.freeze()
			}
			must(t, root.Remove(fmt.Sprint("old/", i)))
		}

		other := mount.deliverLate(t, func(_ fstest.Tree, log meta.Store) {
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
		mount.events.expect(t, "/old/8")
	})
}
