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
func TestConflictCopyOutlastsItsObstacle(t *testing.T) {
	for _, event := range []string{"stop", "long wait, then crash"} {
		t.Run(event, func(t *testing.T) { clocktest.Run(t, func(t *testing.T) { copyDespite(t, event) }) })
	}
}

func copyDespite(t *testing.T, event string) {
	ctx := t.Context()
	dir := t.TempDir()
	older := strings.Repeat("older", 4000)
	r := newRig(t, dir)
	synctest.Wait()
	var away atomic.Bool
	r.blocks.OnRead = func(blockstore.Span) error {
		if away.Load() {
			return fault.Unreachable
		}
		return nil
	}

	r.begun(t)
	files := r.newFS() // without flushes in the background
	tree := below{fstest.Paths(files), "own"}
	write(t, tree, "f", "")
	files.FlushAll(ctx)

	r.log.freeze()
	overwrite(t, tree, "f", older, 0)
	must(t, tree.Chmod("f", 0o644))
	ended, cancel := context.WithCancel(ctx)
	cancel()
	files.FlushAll(ended) // queues the commit

	_, err := r.log.Local.Apply(ctx, meta.EndDelegation{Session: r.log.Session()})
	must(t, err)
	two, err := r.log.Local.Join(77, 1)
	must(t, err)
	fs := bare(two, r.blocks, vfs.Options{})
	other := below{fstest.Paths(fs), "own"}
	write(t, other, "f", "newer")

	away.Store(true)
	r.log.hold(false)
	_ = r.m.WaitLogged(ctx) // it may report the refusal
	synctest.Wait()
	must(t, tree.Chmod("f", 0o600))

	if event == "stop" {
		r.stop()
		must(t, r.m.EndJournal(ctx))
		must(t, r.j.Close())
		away.Store(false)
	} else {
		time.Sleep(11 * time.Minute)
		away.Store(false)
		time.Sleep(time.Minute)
		if n := r.j.Live(); n != 0 {
			t.Errorf("%d records are still live", n)
		}
	}

	next := r.successor(dir)
	redo(t, next, next.undone)

	names, err := other.List("")
	must(t, err)
	copies := slices.DeleteFunc(names, func(name string) bool { return text(t, other, name) != older })
	if got := text(t, other, "f"); len(copies) != 1 || got != "newer" {
		t.Errorf("the late bytes are in %q, and f has %.20q", copies, got)
	}
	if st, err := other.Stat("f"); err != nil || st.Perm != 0o600 {
		t.Errorf("the later chmod is undone: mode %o (%v)", st.Perm, err)
	}
}

// Two machines use one name for a lock file. A file that was meant to stay under another name keeps its copy.
func TestRemovedFileGetsNoConflictCopy(t *testing.T) {
	eachSleeper(t, "lock", func(t *testing.T, s sleeper) {
		s.log.freeze()
		write(t, s, "lock", "")
		must(t, s.Remove("lock"))
		write(t, s, "tmp", "ours")
		must(t, s.Link("tmp", "mail"))
		must(t, s.Remove("tmp"))

		other := s.sleep(t, func(other fstest.Tree, _ meta.Store) {
			for _, name := range []string{"lock", "tmp", "mail"} {
				write(t, other, name, "theirs")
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
		r := newRig(t, dir)
		r.begun(t)
		d := old(t, r.log, 4)
		for _, name := range []string{"0", "1", "2", "3"} {
			must(t, fstest.Paths(r.fs).Remove("old/"+name))
		}
		time.Sleep(time.Second)

		r.log.freeze()
		create := meta.Create{Dir: d, Name: "f", Type: meta.File, Mode: 0o644}
		go r.m.Apply(ctx, create)
		synctest.Wait()
		if r.m.Status().Queue != 1 {
			t.Fatal("the create is not queued")
		}

		_, err := r.log.Local.Apply(ctx, meta.EndDelegation{Session: r.log.Session()})
		must(t, err)
		two, err := r.log.Local.Join(77, 1)
		must(t, err)
		_, err = two.Apply(ctx, create)
		must(t, err)

		next := r.successor(dir)
		redo(t, next, next.undone)
		if names, err := fstest.Paths(next.fs).List("old"); err != nil || len(names) != 1 {
			t.Errorf("the directory has %q (%v)", names, err)
		}
	})
}
