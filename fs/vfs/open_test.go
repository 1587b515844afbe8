package vfs_test

import (
	"context"
	"testing"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// changingAttrs is a Coherence under which the kernel may cache no attributes.
type changingAttrs struct {
	coherencetest.SingleMount
	otherValidity time.Duration
}

func (c *changingAttrs) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if _, err := c.SingleMount.Read(ctx, o, fn); err != nil || o.IsAttr() {
		return 0, err
	}
	return c.otherValidity, nil
}

func TestPagesOutlastAChangeOfAttributes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	must(t, d.FS.Flush(bg, h))
	d.FS.FlushAll(bg)
	c := &changingAttrs{SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	fs := d.Remount(d.Meta, d.Blocks, c, vfs.Options{})

	openAndCheckKeepCache := func(when string, want bool) vfs.Handle {
		opened, err := fs.Open(bg, ino, readWrite)
		must(t, err)
		if opened.KeepCache != want {
			t.Errorf("%s: KeepCache is %v", when, opened.KeepCache)
		}
		return opened.Handle
	}

	openAndCheckKeepCache("without a lease", false)
	c.otherValidity = time.Hour
	_, err := fs.Write(bg, openAndCheckKeepCache("unchanged", true), 0, []byte("new"), false)
	must(t, err)
	openAndCheckKeepCache("with unflushed bytes", false)
}

// A map could change a cached page of a hole without any request.
func TestFirstMappableOpenDropsThePagesOfASparseFile(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 1<<20, "end")
	d.FS.FlushAll(bg)
	c := &changingAttrs{SingleMount: coherencetest.SingleMount{Store: d.Meta}, otherValidity: time.Hour}
	fs := d.Remount(d.Meta, d.Blocks, c, vfs.Options{})

	open := func(mode vfs.OpenMode, wantKeepCache bool) vfs.Handle {
		t.Helper()
		opened, err := fs.Open(bg, ino, mode)
		if err != nil || opened.KeepCache != wantKeepCache {
			t.Fatalf("%+v, %v", opened, err)
		}
		return opened.Handle
	}

	reader := open(vfs.OpenMode{Read: true}, true)
	expectDataAt := func(want int64) {
		t.Helper()
		if at, err := fs.Seek(bg, reader, 0, false); err != nil || at != want {
			t.Errorf("data begins at %d, %v; want %d", at, err, want)
		}
	}

	fs.PagesFilled(ino, 0, 1)
	first, second := open(readWrite, false), open(readWrite, true)
	expectDataAt(1 << 20)
	fs.PagesFilled(ino, 0, 1)
	fs.Release(first)
	expectDataAt(0)
	fs.Release(second)
	expectDataAt(1 << 20)
}
