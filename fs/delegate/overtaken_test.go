package delegate_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// The peer with the bytes of a refused commit is away. They reach exactly one copy, whatever happens meanwhile.
func TestConflictCopyIsMadeOnceAfterAPeerReturns(t *testing.T) {
	for _, event := range []string{"stop", "long wait, then crash"} {
		t.Run(event, func(t *testing.T) { clocktest.Run(t, func(t *testing.T) { checkConflictCopyAfter(t, event) }) })
	}
}

func checkConflictCopyAfter(t *testing.T, event string) {
	ctx := t.Context()
	dir := t.TempDir()
	olderText := strings.Repeat("older", 4000)
	mount := newMount(t, dir)
	synctest.Wait()
	var peerAway atomic.Bool
	mount.blocks.OnRead = func(blockstore.Span) error {
		if peerAway.Load() {
			return fault.Unreachable
		}
		return nil
	}

	mount.startJournaledTree(t)
	manualFS := mount.newFS() // without flushes in the background
	tree := subtree{fstest.Paths(manualFS), "own"}
	writeFile(t, tree, "f", "")
	manualFS.FlushAll(ctx)

	mount.log.freeze()
	overwriteFile(t, tree, "f", olderText, 0)
	must(t, tree.Chmod("f", 0o644))
	canceledCtx, cancel := context.WithCancel(ctx)
	cancel()
	manualFS.FlushAll(canceledCtx) // queues the commit

	_, err := mount.log.Local.Apply(ctx, meta.EndDelegation{Session: mount.log.Session()})
	must(t, err)
	otherLog, err := mount.log.Local.Join(77, 1)
	must(t, err)
	fs := newPlainFS(otherLog, mount.blocks, vfs.Options{})
	other := subtree{fstest.Paths(fs), "own"}
	writeFile(t, other, "f", "newer")

	peerAway.Store(true)
	mount.log.setPaused(false)
	_ = mount.manager.WaitLogged(ctx) // it may report the refusal
	synctest.Wait()
	must(t, tree.Chmod("f", 0o600))

	if event == "stop" {
		mount.stop()
		must(t, mount.manager.EndJournal(ctx))
		must(t, mount.journal.Close())
		peerAway.Store(false)
	} else {
		time.Sleep(11 * time.Minute)
		peerAway.Store(false)
		time.Sleep(time.Minute)
		if n := mount.journal.Live(); n != 0 {
			t.Errorf("%d records are still live", n)
		}
	}

	successor := mount.startSuccessor(dir)
	replayJournal(t, successor, successor.leftovers)

	names, err := other.List("")
	must(t, err)
	copies := slices.DeleteFunc(names, func(name string) bool { return readText(t, other, name) != olderText })
	if got := readText(t, other, "f"); len(copies) != 1 || got != "newer" {
		t.Errorf("the late bytes are in %q, and f has %.20q", copies, got)
	}
	if st, err := other.Stat("f"); err != nil || st.Perm != 0o600 {
		t.Errorf("the later chmod is undone: mode %o (%v)", st.Perm, err)
	}
}

// Two machines use one name for a lock file. A file that was meant to stay under another name keeps its copy.
func TestRemovedFileGetsNoConflictCopy(t *testing.T) {
	forEachLateMount(t, "lock", func(t *testing.T, mount lateMount) {
		mount.log.freeze()
		writeFile(t, mount, "lock", "")
		must(t, mount.Remove("lock"))
		writeFile(t, mount, "tmp", "ours")
		must(t, mount.Link("tmp", "mail"))
		must(t, mount.Remove("tmp"))

		other := mount.deliverLate(t, func(other fstest.Tree, _ meta.Store) {
			for _, name := range []string{"lock", "tmp", "mail"} {
				writeFile(t, other, name, "theirs")
			}
		})

		names, err := other.List("")
		must(t, err)
		slices.Sort(names)
		if !slices.Equal(names, []string{"first", "lock", "mail", "tmp", "tmp.conflict-1"}) {
			t.Errorf("the directory has %q", names)
		}
	})
}

// In an old directory a create waits for the log. Nobody was told of its success, so a crash leaves no copy.
func TestAwaitedCreateGetsNoConflictCopy(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx := t.Context()
		dir := t.TempDir()
		mount := newMount(t, dir)
		mount.startJournaledTree(t)
		existingDir := makeExistingDir(t, mount.log, 4)
		for _, name := range []string{"0", "1", "2", "3"} {
			must(t, fstest.Paths(mount.fs).Remove("old/"+name))
		}
		time.Sleep(time.Second)

		mount.log.freeze()
		create := meta.Create{Dir: existingDir, Name: "f", Type: meta.File, Mode: 0o644}
		go mount.manager.Apply(ctx, create)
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

		successor := mount.startSuccessor(dir)
		replayJournal(t, successor, successor.leftovers)
		if names, err := fstest.Paths(successor.fs).List("old"); err != nil || len(names) != 1 {
			t.Errorf("the directory has %q (%v)", names, err)
		}
	})
}
