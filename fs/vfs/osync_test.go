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

func TestChangesWithOSyncLeaveNothingToAPowerCut(t *testing.T) {
	const size = 1 << 20
	for name, change := range map[string]func(*vfs.FS, vfs.Handle) error{
		"write": func(f *vfs.FS, h vfs.Handle) error {
			_, err := f.Write(bg, h, size, []byte("more"), false)
			return err
		},
		"copy": func(f *vfs.FS, h vfs.Handle) error {
			_, err := f.CopyRange(bg, h, 0, h, size, 100, false)
			return err
		},
		"fallocate": func(f *vfs.FS, h vfs.Handle) error { return f.Fallocate(bg, h, vfs.Allocate, 0, 1, true, false) },
	} {
		d := fstest.NewDrive(t, vfs.Options{})
		var synced atomic.Bool
		d.Blocks.OnSync = func([]placement.Location) { synced.Store(true) }
		ino, h := create(t, d.FS, "f")
		put(t, d.FS, h, 0, strings.Repeat("x", size))
		must(t, d.FS.Flush(bg, h))
		o, err := d.FS.Open(bg, ino, vfs.Mode{Read: true, Write: true, Sync: true})
		must(t, err)
		if must(t, change(d.FS, o.Handle)); !synced.Load() {
			t.Errorf("the %s has not synced the file", name)
		}
	}
}

// Shared blocks are synced before they are shared. What remains for O_SYNC is the log's entry that shares them.
func TestSharingBlocksWithOSyncSecuresTheLog(t *testing.T) {
	const size = 1 << 20
	var secured atomic.Bool
	d := fstest.NewDrive(t, vfs.Options{
		SecureNames: func(context.Context, uint64, placement.Layout) error { secured.Store(true); return nil },
	})
	ino, h := create(t, d.FS, "f")
	put(t, d.FS, h, 0, strings.Repeat("x", size))
	o, err := d.FS.Open(bg, ino, vfs.Mode{Write: true, Sync: true})
	must(t, err)
	n, err := d.FS.CopyRange(bg, h, 0, o.Handle, size, size, false)
	if n != size || err != nil || !secured.Load() {
		t.Errorf("copied %d bytes, %v; the log was secured: %v", n, err, secured.Load())
	}
}
