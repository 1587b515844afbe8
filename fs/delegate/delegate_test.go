package delegate_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

func TestContractOutsideADelegation(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree { return fstest.Paths(newMount(t, "").fs) })
}

func TestContractInADelegation(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree { return newMount(t, "").newDelegatedTree() })
}

func TestContractWithAJournal(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree { return newMount(t, t.TempDir()).newDelegatedTree() })
}

func TestContractInAWriteBackTree(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree {
		mount := newMount(t, t.TempDir())
		dir := makeExistingDir(t, mount.log, 0)
		_, err := mount.log.Apply(t.Context(), meta.SetWriteBack{Dir: dir, On: true})
		must(t, err)

		tree := subtree{fstest.Paths(mount.fs), "old"}
		changeUntilAcquired(t, tree, func() bool { return mount.manager.Delegated(dir) })
		return tree
	})
}

// No change in a delegated directory waits for the log. All changes arrive there in batches.
func TestDelegatedOpsTravelInBatches(t *testing.T) {
	mount := newMount(t, t.TempDir())
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "first", "") // reserves inode numbers
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}

	mount.log.mu.Lock()
	directOps := mount.log.directOps
	batches := mount.log.batches
	mount.log.mu.Unlock()

	mount.log.freeze()
	applyMixedChanges(t, tree)
	localTree := describeTree(t, tree, "a")
	mount.log.setPaused(false)
	mount.fs.FlushAll(t.Context())
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}

	if n := mount.log.directOps - directOps; n != 0 {
		t.Errorf("%d ops went to the log without a batch", n)
	}
	if n := mount.log.batches - batches; n > 20 {
		t.Errorf("%d ops went in %d batches", mount.log.ops, n)
	}

	if loggedTree := describeTree(t, fstest.Paths(newPlainFS(mount.log.Local, mount.blocks, vfs.Options{})),
		"own/a"); len(loggedTree) != len(localTree) {
		t.Errorf("the log has %d of %d files", len(loggedTree), len(localTree))
	} else {
		for i := range localTree {
			if strings.TrimPrefix(loggedTree[i], "own/") != localTree[i] {
				t.Errorf("the log has %q, not %q", loggedTree[i], localTree[i])
			}
		}
	}
}

// A crash of the daemon loses no op that was not sent. The next daemon finds them in the journal.
func TestCrashOfTheDaemonLosesNothing(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		mount := newMount(t, dir)
		tree := mount.newDelegatedTree()
		writeFile(t, tree, "first", "")
		if err := mount.manager.BeginJournal(t.Context(), mount.log.Session()); err != nil {
			t.Fatal(err)
		}

		for round := range 3 {
			time.Sleep(300 * time.Millisecond) // the closed files of the last round are flushed
			mount.log.setPaused(round > 0)     // the first round reaches the log, the others do not
			applyMixedChanges(t, subtree{tree, mkdir(t, tree, fmt.Sprintf("r%d", round))})
		}
		want := describeTree(t, tree, ".")

		// The daemon dies here. Its journal stays, but nothing more of it may reach the log or the disk.
		leftovers := mount.readLeftovers(dir)
		successor := mount.startSuccessor("")
		replayJournal(t, successor, leftovers)

		got := describeTree(t, subtree{fstest.Paths(successor.fs), "own"}, ".")
		if !slices.Equal(got, want) {
			t.Errorf("after the crash:\n%s\nbefore:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// Before a delegation ends, all its ops are in the log. After that, ops go through the log.
func TestRecallSendsQueuedOpsAndEndsDelegation(t *testing.T) {
	mount := newMount(t, t.TempDir())
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "f", "text")
	st, err := tree.Stat(".")
	if err != nil {
		t.Fatal(err)
	}
	ino := meta.Ino(st.Ino)
	if !mount.manager.Delegated(ino) {
		t.Fatal("a new directory is not delegated")
	}

	if err := mount.fs.AnswerRecall(t.Context(), ino); err != nil {
		t.Fatal(err)
	}
	if mount.manager.Delegated(ino) {
		t.Fatal("the directory is still delegated after GiveUp")
	}

	view, err := mount.log.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	f, err := view.Lookup(ino, "f")
	if err != nil {
		t.Fatal("the delegation ended before its ops were in the log:", err)
	}

	if err := mount.fs.AnswerRecall(t.Context(), f.Ino); err != nil {
		t.Fatal(err)
	}
	laterView, err := mount.log.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer laterView.Close()
	if f, err = laterView.Stat(f.Ino); err != nil || f.Size != 4 || f.DelegatedTo != 0 {
		t.Fatalf("after GiveUp the file is %+v, %v", f, err)
	}

	before := mount.log.directOps
	writeFile(t, tree, "g", "more")
	if mount.log.directOps == before {
		t.Error("an op in a directory that is no longer delegated did not go through the log")
	}
}

// With commit=close only open files are delegated.
func TestCommitCloseLayoutBypassesTheQueue(t *testing.T) {
	mount := newMount(t, t.TempDir())
	setLayout := meta.SetAttr{Ino: meta.Root, Mask: meta.SetLayout}
	setLayout.Layout.CommitClose = true
	if _, err := mount.log.Apply(t.Context(), setLayout); err != nil {
		t.Fatal(err)
	}

	tree := mount.newDelegatedTree()
	writeFile(t, tree, "f", "text")

	if s := mount.manager.Status(); s.Queue != 0 {
		t.Errorf("%d ops are queued", s.Queue)
	}
	v, err := mount.log.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	ownDir, err := v.Lookup(meta.Root, "own")
	if err != nil {
		t.Fatal(err)
	}
	if f, err := v.Lookup(ownDir.Ino, "f"); err != nil || f.Size != 4 {
		t.Errorf("after close the log has %+v, %v", f, err)
	}
}

// While the log stands still, new ops wait, so that the queue stays bounded.
func TestNewOpsWaitBehindAStalledQueue(t *testing.T) {
	mount := newMount(t, "")
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "first", "")

	mount.log.setPaused(true)
	defer mount.log.setPaused(false)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	st, _ := tree.Stat(".")
	for i := 0; ; i++ {
		shortCtx, cancelShort := context.WithTimeout(ctx, 2*time.Second)
		_, err := mount.manager.Apply(shortCtx,
			meta.Create{Dir: meta.Ino(st.Ino), Name: fmt.Sprint("n", i), Type: meta.Fifo})
		cancelShort()
		if errors.Is(err, fault.Timeout) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
