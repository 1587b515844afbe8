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

// No change in a delegated directory waits for the log. All changes arrive there in batches.
func TestDelegatedOpsTravelInBatches(t *testing.T) {
	r := newMount(t, t.TempDir())
	tree := r.newDelegatedTree()
	writeFile(t, tree, "first", "") // reserves inode numbers
	if err := r.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}

	r.log.mu.Lock()
	throughLog := r.log.directOps
	batches := r.log.batches
	r.log.mu.Unlock()

	r.log.freeze()
	applyMixedChanges(t, tree)
	here := describeTree(t, tree, "a")
	r.log.setPaused(false)
	r.fs.FlushAll(t.Context())
	if err := r.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}

	if n := r.log.directOps - throughLog; n != 0 {
		t.Errorf("%d ops went to the log without a batch", n)
	}
	if n := r.log.batches - batches; n > 20 {
		t.Errorf("%d ops went in %d batches", r.log.ops, n)
	}

	if there := describeTree(t, fstest.Paths(newPlainFS(r.log.Local, r.blocks, vfs.Options{})),
		"own/a"); len(there) != len(here) {
		t.Errorf("the log has %d of %d files", len(there), len(here))
	} else {
		for i := range here {
			if strings.TrimPrefix(there[i], "own/") != here[i] {
				t.Errorf("the log has %q, not %q", there[i], here[i])
			}
		}
	}
}

// A crash of the daemon loses no op that was not sent. The next daemon finds them in the journal.
func TestCrashOfTheDaemonLosesNothing(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		r := newMount(t, dir)
		tree := r.newDelegatedTree()
		writeFile(t, tree, "first", "")
		if err := r.manager.BeginJournal(t.Context(), r.log.Session()); err != nil {
			t.Fatal(err)
		}

		for round := range 3 {
			time.Sleep(300 * time.Millisecond) // the closed files of the last round are flushed
			r.log.setPaused(round > 0)         // the first round reaches the log, the others do not
			applyMixedChanges(t, subtree{tree, mkdir(t, tree, fmt.Sprintf("r%d", round))})
		}
		want := describeTree(t, tree, ".")

		// The daemon dies here. Its journal stays, but nothing more of it may reach the log or the disk.
		left := r.readLeftovers(dir)
		next := r.startSuccessor("")
		replayJournal(t, next, left)

		got := describeTree(t, subtree{fstest.Paths(next.fs), "own"}, ".")
		if !slices.Equal(got, want) {
			t.Errorf("after the crash:\n%s\nbefore:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// Before a delegation ends, all its ops are in the log. After that, ops go through the log.
func TestRecallSendsQueuedOpsAndEndsDelegation(t *testing.T) {
	r := newMount(t, t.TempDir())
	tree := r.newDelegatedTree()
	writeFile(t, tree, "f", "text")
	st, err := tree.Stat(".")
	if err != nil {
		t.Fatal(err)
	}
	ino := meta.Ino(st.Ino)
	if !r.manager.Delegated(ino) {
		t.Fatal("a new directory is not delegated")
	}

	if err := r.fs.AnswerRecall(t.Context(), ino); err != nil {
		t.Fatal(err)
	}
	if r.manager.Delegated(ino) {
		t.Fatal("the directory is still delegated after GiveUp")
	}

	v, err := r.log.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	f, err := v.Lookup(ino, "f")
	if err != nil {
		t.Fatal("the delegation ended before its ops were in the log:", err)
	}

	if err := r.fs.AnswerRecall(t.Context(), f.Ino); err != nil {
		t.Fatal(err)
	}
	v2, err := r.log.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v2.Close()
	if f, err = v2.Stat(f.Ino); err != nil || f.Size != 4 || f.DelegatedTo != 0 {
		t.Fatalf("after GiveUp the file is %+v, %v", f, err)
	}

	before := r.log.directOps
	writeFile(t, tree, "g", "more")
	if r.log.directOps == before {
		t.Error("an op in a directory that is no longer delegated did not go through the log")
	}
}

// With commit=close only open files are delegated.
func TestCommitCloseLayoutBypassesTheQueue(t *testing.T) {
	r := newMount(t, t.TempDir())
	set := meta.SetAttr{Ino: meta.Root, Mask: meta.SetLayout}
	set.Layout.CommitClose = true
	if _, err := r.log.Apply(t.Context(), set); err != nil {
		t.Fatal(err)
	}

	tree := r.newDelegatedTree()
	writeFile(t, tree, "f", "text")

	if s := r.manager.Status(); s.Queue != 0 {
		t.Errorf("%d ops are queued", s.Queue)
	}
	v, err := r.log.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	own, err := v.Lookup(meta.Root, "own")
	if err != nil {
		t.Fatal(err)
	}
	if f, err := v.Lookup(own.Ino, "f"); err != nil || f.Size != 4 {
		t.Errorf("after close the log has %+v, %v", f, err)
	}
}

// While the log stands still, new ops wait, so that the queue stays bounded.
func TestNewOpsWaitBehindAStalledQueue(t *testing.T) {
	r := newMount(t, "")
	tree := r.newDelegatedTree()
	writeFile(t, tree, "first", "")

	r.log.setPaused(true)
	defer r.log.setPaused(false)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	st, _ := tree.Stat(".")
	for i := 0; ; i++ {
		short, stop := context.WithTimeout(ctx, 2*time.Second)
		_, err := r.manager.Apply(short, meta.Create{Dir: meta.Ino(st.Ino), Name: fmt.Sprint("n", i), Type: meta.Fifo})
		stop()
		if errors.Is(err, fault.Timeout) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
