package delegate_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// joinRival ends the delegations of r, and returns another mount.
func (r *mountFixture) joinRival(t *testing.T) (fstest.Tree, meta.Store) {
	_, err := r.log.Local.Apply(t.Context(), meta.EndDelegation{Session: r.log.Session()})
	must(t, err)
	two, err := r.log.Local.Join(77, 1)
	must(t, err)
	return fstest.Paths(newPlainFS(two, r.blocks, vfs.Options{})), two
}

// The daemon dies after each of the entries that it proposes, from a late batch to the end of the rescue.
func TestCrashAfterARefusalKeepsTheBytes(t *testing.T) {
	rivalActions := map[string]int{
		"written":                  2,
		"removed":                  2,
		"reaped":                   2,
		"name taken":               4,
		"removed before the flush": 3,
	}
	for action, entries := range rivalActions {
		for n := 1; n <= entries; n++ {
			t.Run(fmt.Sprint(action, ", entry ", n), func(t *testing.T) {
				clocktest.Run(t, func(t *testing.T) { crashInRescue(t, action, n) })
			})
		}
	}
}

func crashInRescue(t *testing.T, rivalAction string, entries int) {
	ctx := t.Context()
	dir := t.TempDir()
	late := strings.Repeat("late", 4000)
	r := newMount(t, dir)
	synctest.Wait()
	r.startJournaledTree(t)
	files := r.newFS() // without flushes in the background
	tree := subtree{fstest.Paths(files), "own"}

	if rivalAction == "name taken" {
		r.log.freeze()
		writeFile(t, tree, "f", late)
	} else {
		writeFile(t, tree, "f", "")
		files.FlushAll(ctx)
		r.log.freeze()
		overwriteFile(t, tree, "f", late, 0)
	}

	ended, cancel := context.WithCancel(ctx)
	cancel()
	queued := rivalAction != "removed before the flush"
	if queued {
		files.FlushAll(ended)
	}
	r.fs.Run(ended) // this daemon makes no copies

	top, two := r.joinRival(t)
	written := rivalAction == "written" || rivalAction == "name taken"
	if written {
		writeFile(t, top, "own/f", "newer")
	} else {
		ino := inoOf(t, top, "own/f")
		must(t, top.Remove("own/f"))
		if rivalAction == "reaped" {
			_, err := two.Apply(ctx, meta.ReapOrphans{Inos: []meta.Ino{ino}})
			must(t, err)
		}
	}

	dead := make(chan struct{})
	step := func() {
		entries--
		if entries == 0 {
			close(dead)
			<-ctx.Done()
		}
	}

	r.log.mu.Lock()
	r.log.afterBatch = step
	r.log.afterOp = func(meta.Op) { step() }
	r.log.paused = false
	r.log.mu.Unlock()
	if !queued {
		go func() {
			files.LoseDelegations()
			files.FlushAll(ctx)
		}()
	}
	<-dead

	next := r.startSuccessor(dir)
	replayJournal(t, next, next.leftovers)

	if written && readText(t, top, "own/f") != "newer" {
		t.Error("the newer bytes are gone")
	}
	for _, dir := range []string{"own", fstest.LostFound} {
		names, _ := top.List(dir) // it may not exist
		for _, name := range names {
			if readText(t, top, dir+"/"+name) == late {
				return
			}
		}
	}
	t.Error("the late bytes have no name")
}

// The daemon that replays a closed file has no room for its conflict copy, and dies too.
func TestReplayedConflictOutlastsASecondCrash(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx := t.Context()
		dir := t.TempDir()
		r := newMount(t, dir)
		synctest.Wait()
		r.startJournaledTree(t)
		files := r.newFS() // without flushes in the background
		writeFile(t, fstest.Paths(files), "own/f", "")
		files.FlushAll(ctx)

		r.log.freeze()
		overwriteFile(t, fstest.Paths(files), "own/f", "older", 0)
		top, _ := r.joinRival(t)
		writeFile(t, top, "own/f", "newer")

		second := r.startSuccessor(dir)
		synctest.Wait()
		second.log.full = true
		must(t, second.manager.BeginJournal(ctx, second.log.Session()))
		replayJournal(t, second, second.leftovers)
		must(t, second.journal.Forget())
		if _, err := top.Stat("own/f.conflict-1"); err == nil {
			t.Fatal("the copy was made without room")
		}

		third := second.startSuccessor(dir)
		replayJournal(t, third, third.leftovers)
		if f, kept := readText(t, top, "own/f"), readText(t, top, "own/f.conflict-1"); f != "newer" || kept != "older" {
			t.Errorf("the file has %q, and its copy %q", f, kept)
		}
	})
}

// The answer to a batch may be lost with its session. Until the batch is settled, a repetition gets the same one.
func TestRepeatedBatchReportsItsRefusals(t *testing.T) {
	l := newMount(t, "").log.Local
	gone := meta.Unlink{Dir: meta.Root, Name: "gone"}
	for i, step := range []struct{ upto, ops, failures int }{{1, 1, 1}, {1, 1, 1}, {2, 2, 2}, {2, 0, 0}, {2, 2, 0}} {
		b := meta.Batch{For: l.Session(), Upto: uint64(step.upto), Ops: []meta.Op{gone, gone}[:step.ops]}
		if failures, err := l.ApplyBatch(b); err != nil || len(failures) != step.failures {
			t.Errorf("batch %d has the failures %v, want %d (%v)", i, failures, step.failures, err)
		}
	}
}
