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

		r := newMount(t, t.TempDir())
		r.startJournaledTree(t)
		opts := fsOptions(r.manager, r.log.Session(), r.journal)
		opts.Inline = func() bool { return true }
		fs := fstest.NewFS(r.log.Machine(), r.manager, r.blocks, r.manager, opts)
		go func() { _ = fs.Run(t.Context()) }()

		dir, err := fs.Lookup(t.Context(), meta.Root, "own", nil)
		check(err)
		r.log.setPaused(true)
		_, f, err := fs.Create(t.Context(), vfs.Caller{}, dir.Inode.Ino, "tiny", 0o644, vfs.OpenMode{Write: true}, nil)
		check(err)
		time.Sleep(2 * time.Second) // the queue is too old for further ops
		_, err = fs.Write(t.Context(), f.Handle, 0, []byte("kept"), false)
		check(err)

		killed, kill := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, kill)
		began := time.Now()
		if err := fs.Flush(killed, f.Handle); err == nil || time.Since(began) > time.Second {
			t.Errorf("the close returned %v after %v", err, time.Since(began))
		}

		fs.Release(f.Handle)
		time.Sleep(5 * time.Second)
		r.log.setPaused(false)
		time.Sleep(time.Minute)
		if got := readText(t, r.otherMount(), "tiny"); got != "kept" {
			t.Errorf("another mount reads %q", got)
		}
	})
}
