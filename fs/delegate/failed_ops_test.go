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

// joinRival ends the mount's delegations, and returns another mount.
func (m *mountFixture) joinRival(t *testing.T) (fstest.Tree, meta.Store) {
	_, err := m.log.Local.Apply(t.Context(), meta.EndDelegation{Session: m.log.Session()})
	must(t, err)
	otherLog, err := m.log.Local.Join(77, 1)
	must(t, err)
	return fstest.Paths(newPlainFS(otherLog, m.blocks, vfs.Options{})), otherLog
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
	lateText := strings.Repeat("late", 4000)
	mount := newMount(t, dir)
	synctest.Wait()
	mount.startJournaledTree(t)
	manualFS := mount.newFS() // without flushes in the background
	tree := subtree{fstest.Paths(manualFS), "own"}

	if rivalAction == "name taken" {
		mount.log.freeze()
		writeFile(t, tree, "f", lateText)
	} else {
		writeFile(t, tree, "f", "")
		manualFS.FlushAll(ctx)
		mount.log.freeze()
		overwriteFile(t, tree, "f", lateText, 0)
	}

	canceledCtx, cancel := context.WithCancel(ctx)
	cancel()
	queued := rivalAction != "removed before the flush"
	if queued {
		manualFS.FlushAll(canceledCtx)
	}
	mount.fs.Run(canceledCtx) // this daemon makes no copies

	root, otherLog := mount.joinRival(t)
	written := rivalAction == "written" || rivalAction == "name taken"
	if written {
		writeFile(t, root, "own/f", "newer")
	} else {
		ino := inoOf(t, root, "own/f")
		must(t, root.Remove("own/f"))
		if rivalAction == "reaped" {
			_, err := otherLog.Apply(ctx, meta.ReapOrphans{Inos: []meta.Ino{ino}})
			must(t, err)
		}
	}

	crashed := make(chan struct{})
	countEntry := func() {
		entries--
		if entries == 0 {
			close(crashed)
			<-ctx.Done()
		}
	}

	mount.log.mu.Lock()
	mount.log.afterBatch = countEntry
	mount.log.afterOp = func(meta.Op) { countEntry() }
	mount.log.paused = false
	mount.log.mu.Unlock()
	if !queued {
		go func() {
			manualFS.LoseDelegations()
			manualFS.FlushAll(ctx)
		}()
	}
	<-crashed

	successor := mount.startSuccessor(dir)
	replayJournal(t, successor, successor.leftovers)

	if written && readText(t, root, "own/f") != "newer" {
		t.Error("the newer bytes are gone")
	}
	for _, dir := range []string{"own", fstest.LostFound} {
		names, _ := root.List(dir) // it may not exist
		for _, name := range names {
			if readText(t, root, dir+"/"+name) == lateText {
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
		mount := newMount(t, dir)
		synctest.Wait()
		mount.startJournaledTree(t)
		manualFS := mount.newFS() // without flushes in the background
		writeFile(t, fstest.Paths(manualFS), "own/f", "")
		manualFS.FlushAll(ctx)

		mount.log.freeze()
		overwriteFile(t, fstest.Paths(manualFS), "own/f", "older", 0)
		root, _ := mount.joinRival(t)
		writeFile(t, root, "own/f", "newer")

		second := mount.startSuccessor(dir)
		synctest.Wait()
		second.log.full = true
		must(t, second.manager.BeginJournal(ctx, second.log.Session()))
		replayJournal(t, second, second.leftovers)
		must(t, second.journal.Forget())
		if _, err := root.Stat("own/f.conflict-1"); err == nil {
			t.Fatal("the copy was made without room")
		}

		third := second.startSuccessor(dir)
		replayJournal(t, third, third.leftovers)
		if f, conflictCopy := readText(t, root, "own/f"), readText(t, root, "own/f.conflict-1"); f != "newer" ||
			conflictCopy != "older" {
			t.Errorf("the file has %q, and its copy %q", f, conflictCopy)
		}
	})
}

// The answer to a batch may be lost with its session. Until the batch is settled, a repetition gets the same one.
func TestRepeatedBatchReportsItsRefusals(t *testing.T) {
	l := newMount(t, "").log.Local
	unlinkMissing := meta.Unlink{Dir: meta.Root, Name: "gone"}
	for i, step := range []struct{ upto, ops, failures int }{{1, 1, 1}, {1, 1, 1}, {2, 2, 2}, {2, 0, 0}, {2, 2, 0}} {
		batch := meta.Batch{
			For:  l.Session(),
			Upto: uint64(step.upto),
			Ops:  []meta.Op{unlinkMissing, unlinkMissing}[:step.ops],
		}
		if failures, err := l.ApplyBatch(batch); err != nil || len(failures) != step.failures {
			t.Errorf("batch %d has the failures %v, want %d (%v)", i, failures, step.failures, err)
		}
	}
}
