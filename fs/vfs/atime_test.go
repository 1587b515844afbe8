package vfs_test

import (
	"context"
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// The first read after each change updates the atime and nothing else, here at once and on other mounts a moment later.
// A program that sets the atime overrules that.
func TestFirstReadAfterAChangeUpdatesAtime(t *testing.T) {
	bg := context.Background()
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.NewPlainFS(vfs.Options{})
	_, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "f", 0o644, vfs.OpenMode{Read: true, Write: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.FS.Write(bg, opened.Handle, 0, []byte("abc"), false); err != nil {
		t.Fatal(err)
	}
	if err := d.FS.Flush(bg, opened.Handle); err != nil {
		t.Fatal(err)
	}

	stat := func(fs *vfs.FS) meta.Inode {
		e, err := fs.Lookup(bg, meta.Root, "f", nil)
		if err != nil {
			t.Fatal(err)
		}
		return e.Inode
	}
	read := func() meta.Inode {
		if _, err := d.FS.Read(bg, opened.Handle, 0, make([]byte, 3)); err != nil {
			t.Fatal(err)
		}
		return stat(d.FS)
	}

	before := stat(d.FS)
	first := read()
	if first.Atime <= before.Mtime || first.Ctime != before.Ctime || first.Mtime != before.Mtime {
		t.Fatalf("read: %+v, before %+v", first, before)
	}
	if reread := read(); reread.Atime != first.Atime {
		t.Fatalf("read again: %d, was %d", reread.Atime, first.Atime)
	}

	d.FS.FlushAll(bg)
	if onOtherMount := stat(other); onOtherMount.Atime != first.Atime || onOtherMount.Ctime != first.Ctime {
		t.Fatalf("elsewhere: %+v, want %+v", onOtherMount, first)
	}
	if reread := read(); reread.Atime != first.Atime {
		t.Fatalf("read again: %d, was %d", reread.Atime, first.Atime)
	}

	attr, err := d.FS.Setattr(bg, first.Ino, meta.SetAttr{Mask: meta.SetAtime, Atime: -5, Time: first.Ctime + 1})
	if err != nil || attr.Inode.Atime != -5 {
		t.Fatalf("%+v, %v", attr, err)
	}
	if last := read(); last.Atime <= first.Atime {
		t.Fatalf("after it was set: %+v", last)
	}
	d.FS.Release(opened.Handle)
}

// An atime that was set before a read does not replace the read's, although it is committed later.
func TestUnflushedAtimeDoesNotReplaceALaterRead(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx := t.Context()
		d := fstest.NewDrive(t, vfs.Options{})
		go d.FS.Run(ctx)
		e, opened, err := d.FS.Create(ctx, vfs.Caller{}, meta.Root, "f", 0o644,
			vfs.OpenMode{Read: true, Write: true}, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer d.FS.Release(opened.Handle)

		if _, err := d.FS.Setattr(ctx, e.Inode.Ino, meta.SetAttr{Mask: meta.SetAtime, Atime: 5}); err != nil {
			t.Fatal(err)
		}
		if _, err := d.FS.Read(ctx, opened.Handle, 0, make([]byte, 3)); err != nil {
			t.Fatal(err)
		}

		for range 50 {
			time.Sleep(100 * time.Millisecond)
			if attr, err := d.FS.Getattr(ctx, e.Inode.Ino); err != nil || attr.Inode.Atime < e.Inode.Btime {
				t.Fatalf("atime %d, %v", attr.Inode.Atime, err)
			}
		}
	})
}

// A flush keeps the time of a change, even if utimens has replaced the time of the write.
func TestFlushKeepsCtime(t *testing.T) {
	bg := context.Background()
	d := fstest.NewDrive(t, vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "f", 0o644, vfs.OpenMode{Read: true, Write: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.FS.Write(bg, opened.Handle, 0, []byte("abc"), false); err != nil {
		t.Fatal(err)
	}

	changeTime := e.Inode.Ctime + 1
	attr, err := d.FS.Setattr(bg, e.Inode.Ino, meta.SetAttr{Mask: meta.SetMtime, Mtime: 5, Time: changeTime})
	if err != nil {
		t.Fatal(err)
	}
	if err := d.FS.Flush(bg, opened.Handle); err != nil {
		t.Fatal(err)
	}

	after, err := d.FS.Lookup(bg, meta.Root, "f", nil)
	if err != nil || after.Inode.Ctime != attr.Inode.Ctime || after.Inode.Mtime != 5 {
		t.Errorf("ctime %d and mtime %d after the flush, want %d and 5 (%v)", after.Inode.Ctime, after.Inode.Mtime,
			attr.Inode.Ctime, err)
	}
	d.FS.Release(opened.Handle)
}
