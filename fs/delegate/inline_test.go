package delegate_test

import (
	"context"
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// The close of a tiny file flushes it in the caller's goroutine. If the log stands still and the program is killed, the
// close must end, and the bytes must follow later.
func TestInterruptedCloseOfATinyFileKeepsItsBytes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}

		mount := newMount(t, t.TempDir())
		mount.startJournaledTree(t)
		opts := fsOptions(mount.manager, mount.log.Session(), mount.journal)
		opts.Inline = func() bool { return true }
		fs := fstest.NewFS(mount.log.Machine(), mount.manager, mount.blocks, mount.manager, opts)
		go func() { _ = fs.Run(t.Context()) }()

		dir, err := fs.Lookup(t.Context(), meta.Root, "own", nil)
		check(err)
		mount.log.setPaused(true)
		_, f, err := fs.Create(t.Context(), vfs.Caller{}, dir.Inode.Ino, "tiny", 0o644, vfs.OpenMode{Write: true}, nil)
		check(err)
		time.Sleep(2 * time.Second) // the queue is too old for further ops
		_, err = fs.Write(t.Context(), f.Handle, 0, []byte("kept"), false)
		check(err)

		killedCtx, kill := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, kill)
		start := time.Now()
		if err := fs.Flush(killedCtx, f.Handle); err == nil || time.Since(start) > time.Second {
			t.Errorf("the close returned %v after %v", err, time.Since(start))
		}

		fs.Release(f.Handle)
		time.Sleep(5 * time.Second)
		mount.log.setPaused(false)
		time.Sleep(time.Minute)
		if got := readText(t, mount.otherMount(), "tiny"); got != "kept" {
			t.Errorf("another mount reads %q", got)
		}
	})
}
