package vfs_test

import (
	"context"
	"errors"
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// The cost of SEEK_DATA, fallocate and fsync does not depend on the size of holes.
func TestSeekAndFallocateHandleHugeHoles(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{Space: func(placement.Layout) placement.DriveSpace {
		return placement.DriveSpace{Total: 1 << 40, Free: 1 << 40, Writable: 1 << 30}
	}})
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "head")
	writeString(t, d.FS, h, meta.SizeMax-8, "end")

	must(t, d.FS.Flush(bg, h))
	must(t, d.FS.Fsync(bg, h))
	for _, tc := range []struct {
		off  int64
		hole bool
		want int64
	}{
		{0, false, 0}, {0, true, 512}, {512, false, (meta.SizeMax - 8) &^ 511},
		{meta.SizeMax - 8, true, meta.SizeMax - 5},
	} {
		if at, err := d.FS.Seek(bg, h, tc.off, tc.hole); err != nil || at != tc.want {
			t.Errorf("from %d, a hole: %v: %d, %v, want %d", tc.off, tc.hole, at, err, tc.want)
		}
	}

	err := d.FS.Fallocate(context.Background(), h, vfs.Allocate, 0, 1<<55, true, false)
	if !errors.Is(err, fault.NoSpace) {
		t.Errorf("room for 32 PiB: %v", err)
	}
	if attr, err := d.FS.Getattr(bg, ino); err != nil || attr.Inode.Blocks != 2 {
		t.Errorf("%d blocks, %v", attr.Inode.Blocks, err)
	}
}

func TestSeekFindsStuckBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	_, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 5000, "stuck")
	for hole, want := range map[bool]int64{false: 5000, true: 5005} {
		if at, err := d.FS.Seek(bg, h, 5000, hole); err != nil || at != want {
			t.Errorf("a hole: %v: %d, %v, want %d", hole, at, err, want)
		}
	}
	requireKind(t, errorOf(d.FS.Seek(bg, h, 5005, false)), fault.NotExist)
}
