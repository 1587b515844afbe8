package vfs_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/fstest"
	"dfs/fs/vfs"
)

// A commit names only synced bytes. So a change is safe once it is committed, and its entry in the log is secured.
func TestOSyncChangesSurvivePowerCut(t *testing.T) {
	const size = 1 << 20
	type change func(*vfs.FS, vfs.Handle) error
	write := func(fs *vfs.FS, h vfs.Handle) error {
		_, err := fs.Write(bg, h, size, []byte("more"), false)
		return err
	}
	copyRange := func(bytes int64) change {
		return func(fs *vfs.FS, h vfs.Handle) error {
			n, err := fs.CopyRange(bg, h, 0, h, size, bytes, false)
			if n != bytes {
				t.Errorf("copied %d bytes, want %d", n, bytes)
			}
			return err
		}
	}
	fallocate := func(mode vfs.FallocateMode) change {
		return func(fs *vfs.FS, h vfs.Handle) error { return fs.Fallocate(bg, h, mode, size/2, size, false, false) }
	}

	for name, change := range map[string]change{
		"write":        write,
		"copy":         copyRange(100),
		"share blocks": copyRange(size),
		"allocate":     fallocate(vfs.Allocate),
		"punch":        fallocate(vfs.Punch),
		"zero":         fallocate(vfs.Zero),
	} {
		var secured atomic.Uint64
		d := fstest.NewDrive(t, vfs.Options{
			SecureNames: func(_ context.Context, index uint64, _ placement.Layout) error {
				secured.Store(index)
				return nil
			},
		})

		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, strings.Repeat("x", size))
		must(t, d.FS.Fsync(bg, h))
		opened, err := d.FS.Open(bg, ino, vfs.OpenMode{Read: true, Write: true, Sync: true})
		must(t, err)

		before := d.Meta.Index()
		must(t, change(d.FS, opened.Handle))
		if d.FS.Unflushed(ino) {
			t.Errorf("%s: the change is not committed", name)
		}
		if secured.Load() <= before {
			t.Errorf("%s: the log is secured up to %d, and the change came after %d", name, secured.Load(), before)
		}
	}
}
