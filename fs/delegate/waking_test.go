package delegate_test

import (
	"strings"
	"sync"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// A machine sleeps between a close and its delayed flush. When it wakes, its state may lack the writes of others.
func TestDelayedFlushKeepsNewerWrites(t *testing.T) {
	for _, when := range []string{"never", "before the flush", "before the commit"} {
		t.Run(when, func(t *testing.T) {
			mount := newMount(t, t.TempDir())
			ctx := t.Context()
			mount.startJournaledTree(t)
			fs := mount.newFS() // without flushes in the background
			tree := subtree{fstest.Paths(fs), "own"}

			want := strings.Repeat("older", 400)
			writeFile(t, tree, "f", want)
			ino := inoOf(t, tree, "f")
			must(t, mount.manager.GiveUp(ctx, ino))
			if !fs.Unflushed(ino) {
				t.Fatal("the flush was not delayed")
			}

			_, err := mount.log.Local.Apply(ctx, meta.EndDelegation{Session: mount.log.Session()})
			must(t, err)
			otherLog, err := mount.log.Local.Join(77, 1)
			must(t, err)
			other := subtree{fstest.Paths(newPlainFS(otherLog, mount.blocks, vfs.Options{})), "own"}
			overwrite := sync.OnceFunc(func() { writeFile(t, other, "f", "newer") })
			if when != "never" {
				want = "newer"
				mount.log.mu.Lock()
				mount.log.beforeOp = func(op meta.Op) {
					if _, ok := op.(meta.Commit); ok {
						overwrite()
					}
				}
				mount.log.mu.Unlock()
			}
			if when == "before the flush" {
				overwrite()
			}

			fs.LoseDelegations()
			fs.FlushAll(ctx)
			if got := readText(t, other, "f"); got != want || fs.Unflushed(ino) {
				t.Errorf("the file has %.20q, want %.20q; unflushed: %v", got, want, fs.Unflushed(ino))
			}
		})
	}
}
