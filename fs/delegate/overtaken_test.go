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
	older := strings.Repeat("older", 4000)
	r := newMount(t, dir)
	synctest.Wait()
	var away atomic.Bool
	r.blocks.OnRead = func(blockstore.Span) error {
		if away.Load() {
			return fault.Unreachable
		}
		return nil
	}

	r.startJournaledTree(t)
	files := r.newFS() // without flushes in the background
	tree := subtree{fstest.Paths(files), "own"}
	writeFile(t, tree, "f", "")
	files.FlushAll(ctx)

	r.log.freeze()
	overwriteFile(t, tree, "f", older, 0)
	must(t, tree.Chmod("f", 0o644))
	ended, cancel := context.WithCancel(ctx)
	cancel()
	files.FlushAll(ended) // queues the commit

	_, err := r.log.Local.Apply(ctx, meta.EndDelegation{Session: r.log.Session()})
	must(t, err)
	two, err := r.log.Local.Join(77, 1)
	must(t, err)
	fs := newPlainFS(two, r.blocks, vfs.Options{})
	other := subtree{fstest.Paths(fs), "own"}
	writeFile(t, other, "f", "newer")

	away.Store(true)
	r.log.setPaused(false)
	_ = r.manager.WaitLogged(ctx) // it may report the refusal
	synctest.Wait()
	must(t, tree.Chmod("f", 0o600))

	if event == "stop" {
		r.stop()
		must(t, r.manager.EndJournal(ctx))
		must(t, r.journal.Close())
		away.Store(false)
	} else {
		time.Sleep(11 * time.Minute)
		away.Store(false)
		time.Sleep(time.Minute)
		if n := r.journal.Live(); n != 0 {
			t.Errorf("%d records are still live", n)
		}
	}

	next := r.startSuccessor(dir)
	replayJournal(t, next, next.leftovers)

	names, err := other.List("")
	must(t, err)
	copies := slices.DeleteFunc(names, func(name string) bool { return readText(t, other, name) != older })
	if got := readText(t, other, "f"); len(copies) != 1 || got != "newer" {
		t.Errorf("the late bytes are in %q, and f has %.20q", copies, got)
	}
	if st, err := other.Stat("f"); err != nil || st.Perm != 0o600 {
		t.Errorf("the later chmod is undone: mode %o (%v)", st.Perm, err)
	}
}

// Two machines use one name for a lock file. A file that was meant to stay under another name keeps its copy.
func TestRemovedFileGetsNoConflictCopy(t *testing.T) {
	forEachLateMount(t, "lock", func(t *testing.T, s lateMount) {
		s.log.freeze()
		writeFile(t, s, "lock", "")
		must(t, s.Remove("lock"))
		writeFile(t, s, "tmp", "ours")
		must(t, s.Link("tmp", "mail"))
		must(t, s.Remove("tmp"))

		other := s.deliverLate(t, func(other fstest.Tree, _ meta.Store) {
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
		r := newMount(t, dir)
		r.startJournaledTree(t)
		d := makeExistingDir(t, r.log, 4)
		for _, name := range []string{"0", "1", "2", "3"} {
			must(t, fstest.Paths(r.fs).Remove("old/"+name))
		}
		time.Sleep(time.Second)

		r.log.freeze()
		create := meta.Create{Dir: d, Name: "f", Type: meta.File, Mode: 0o644}
		go r.manager.Apply(ctx, create)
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

		next := r.startSuccessor(dir)
		replayJournal(t, next, next.leftovers)
		if names, err := fstest.Paths(next.fs).List("old"); err != nil || len(names) != 1 {
			t.Errorf("the directory has %q (%v)", names, err)
		}
	})
}
