package delegate_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/delegate"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// A delegation does not end because nobody uses it.
func TestIdleDelegationsStay(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, "")
		defer mount.stop()
		tree := mount.newDelegatedTree()
		writeFile(t, tree, "f", "text")
		time.Sleep(time.Hour)

		mount.log.mu.Lock()
		before := mount.log.directOps
		mount.log.mu.Unlock()
		must(t, tree.Rename("f", "g"))
		must(t, tree.Remove("g"))

		if n := mount.log.directOps - before; n != 0 {
			t.Errorf("%d ops went to the log without a batch", n)
		}
	})
}

// recallTree lists a tree with attributes as another mount does: it recalls each delegated inode that it meets. It
// returns the number of recalls.
func recallTree(t *testing.T, mount *mountFixture, dir meta.Ino) (recalls int) {
	t.Helper()
	statWithRecalls := func(ino meta.Ino) meta.Inode {
		for try := 0; ; try++ {
			v, err := mount.log.At(0)
			must(t, err)
			st, err := v.Stat(ino)
			v.Close()
			must(t, err)
			if st.DelegatedTo == 0 {
				return st
			}
			if try == 2 {
				t.Fatalf("inode %d is still delegated after its recall", ino)
			}
			recalls++
			must(t, mount.fs.AnswerRecall(t.Context(), ino))
			synctest.Wait() // the answer's way back; else the count depends on which goroutine gets a processor
		}
	}

	statWithRecalls(dir)
	v, err := mount.log.At(0)
	must(t, err)
	defer v.Close()
	entries, err := v.List(dir, 0, 1<<20)
	must(t, err)

	for _, e := range entries {
		statWithRecalls(e.Inode.Ino)
	}
	for _, e := range entries {
		if e.Inode.Type == meta.Dir {
			recalls += recallTree(t, mount, e.Inode.Ino)
		}
	}
	return recalls
}

// Another mount lists a tree that was copied a moment ago. Each recall covers hundreds of inodes.
func TestRecallEndsSubtreeDelegationsInBulk(t *testing.T) {
	testenv.NeedAll(t, "it creates thousands of files")
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, "")
		defer mount.stop()
		tree := mount.newDelegatedTree()
		inodes := 0
		for d := range 30 {
			dir := mkdir(t, tree, fmt.Sprint("d", d))
			for i := range 50 {
				writeFile(t, tree, fmt.Sprint(dir, "/", i), "")
			}
			inodes += 51
		}

		linkDir := mkdir(t, tree, "many")
		for i := range 2500 {
			must(t, tree.Symlink("x", fmt.Sprint(linkDir, "/", i)))
		}
		inodes += 2501

		time.Sleep(2 * time.Second)
		if n, maxRecalls := recallTree(t, mount, inoOf(t, tree, ".")), inodes/100; n > maxRecalls {
			t.Errorf("%d recalls for %d inodes, want %d at most", n, inodes, maxRecalls)
		}
		if s := mount.manager.Status(); s.Held != 0 {
			t.Errorf("%d inodes are still delegated", s.Held)
		}
	})
}

// The end of a delegation takes so long that the other mount asks again. That adds no work.
func TestRepeatedRecallWaitsForTheFirst(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, "")
		defer mount.stop()
		tree := mount.newDelegatedTree()
		for i := range 10 {
			must(t, tree.Symlink("x", fmt.Sprint(i)))
		}
		time.Sleep(2 * time.Second)

		var endOps atomic.Int32
		mount.log.beforeOp = func(op meta.Op) {
			if _, ok := op.(meta.EndDelegation); ok {
				endOps.Add(1)
				time.Sleep(time.Second)
			}
		}

		var firstRecall sync.WaitGroup
		defer firstRecall.Wait()
		ino := inoOf(t, tree, ".")
		firstRecall.Go(func() { must(t, mount.manager.GiveUp(t.Context(), ino)) })
		synctest.Wait()

		shortCtx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := mount.manager.GiveUp(shortCtx, ino); !errors.Is(err, fault.Timeout) {
			t.Errorf("the second recall returned %v", err)
		}

		must(t, mount.manager.GiveUp(t.Context(), ino))
		if mount.manager.Delegated(ino) {
			t.Error("still delegated")
		}
		if n := endOps.Load(); n != 1 {
			t.Errorf("%d ops ended the delegation", n)
		}
	})
}

// Another mount looks at a directory while a program here works in one below. The program does not slow down.
func TestRecallKeepsBusySubdirectoryDelegated(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, "")
		defer mount.stop()
		tree := mount.newDelegatedTree()
		quietDir, busyDir := mkdir(t, tree, "quiet"), mkdir(t, tree, "busy")
		time.Sleep(2 * time.Second)
		writeFile(t, tree, "busy/f", "")

		must(t, mount.fs.AnswerRecall(t.Context(), inoOf(t, tree, ".")))
		if mount.manager.Delegated(inoOf(t, tree, quietDir)) {
			t.Error("the quiet directory is still delegated")
		}
		if !mount.manager.Delegated(inoOf(t, tree, busyDir)) || !mount.manager.Delegated(inoOf(t, tree, "busy/f")) {
			t.Error("the directory in use is not delegated any more")
		}
	})
}

// At the limit, the least recently used delegations end.
func TestLeastRecentlyUsedDelegationsEndAtTheLimit(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		_, manager, _, _, tree := startCustomMount(t, plainCoherence, delegate.Options{DelegatedMax: 64}, 0)
		for i := range 200 {
			must(t, tree.Symlink("x", fmt.Sprint(i)))
			time.Sleep(50 * time.Millisecond)
			if n := manager.Status().Held; n > 64 {
				t.Fatalf("%d delegations", n)
			}
		}
		for name, want := range map[string]bool{".": true, "199": true, "0": false} {
			if got := manager.Delegated(inoOf(t, tree, name)); got != want {
				t.Errorf("%q is delegated: %t", name, got)
			}
		}
	})
}
