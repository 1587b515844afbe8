package vfs_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/extent"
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

// extentCounter is a Coherence that counts the extents which its views return from ExtentsFrom.
type extentCounter struct {
	coherencetest.SingleMount
	extents int
}

func (c *extentCounter) Read(
	ctx context.Context, object coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	return c.SingleMount.Read(ctx, object, func(v meta.View) error { return fn(extentCountingView{v, c}) })
}

type extentCountingView struct {
	meta.View
	counter *extentCounter
}

func (v extentCountingView) ExtentsFrom(ino meta.Ino, off int64, limit int) (extent.Map, error) {
	m, err := v.View.ExtentsFrom(ino, off, limit)
	v.counter.extents += len(m)
	return m, err
}

// The file has runs of 1, 2, 3 and more adjacent extents, so a run ends at each place in a part of the map.
func TestSeekReadsAboutAsManyExtentsAsItSkips(t *testing.T) {
	const runs, stride = 20, 1 << 20
	d := fstest.NewDrive(t, vfs.Options{})
	counter := &extentCounter{SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	fs := d.NewPlainFSOn(newGatedStore(d.Meta), d.Blocks, counter, vfs.Options{})
	_, h := createFile(t, fs, "sparse")
	for run := int64(1); run <= runs; run++ {
		for i := range run {
			writeString(t, fs, h, run*stride+i*blockstore.Size, strings.Repeat("x", blockstore.Size))
			must(t, fs.Flush(bg, h))
		}
	}
	requireSeek := func(off int64, hole bool, want, skipped int64) {
		t.Helper()
		counter.extents = 0
		if got, err := fs.Seek(bg, h, off, hole); err != nil || got != want {
			t.Fatalf("from %d, a hole: %v: %d, %v, want %d", off, hole, got, err, want)
		}
		if limit := int(2*skipped + 2); counter.extents == 0 || counter.extents > limit {
			t.Fatalf("from %d, a hole: %v: read %d extents, want 1 to %d", off, hole, counter.extents, limit)
		}
	}

	var off int64
	for run := int64(1); run <= runs; run++ {
		requireSeek(off, false, run*stride, 0)
		off = run*stride + run*blockstore.Size
		requireSeek(run*stride, true, off, run)
	}
}
