package vfs_test

import (
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// The commit of a write removes bits of the mode, but does not undo a later chmod.
func TestCommitKeepsALaterChmod(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "tool")
	must(t, d.FS.Flush(bg, h))
	d.FS.FlushAll(bg)

	chmod := func() {
		t.Helper()
		attr, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: 0o4755, Time: 1})
		must(t, err)
		if attr.Inode.Mode != 0o4755 {
			t.Errorf("chmod answers %o", attr.Inode.Mode)
		}
	}

	chmod()
	_, err := d.FS.Write(bg, h, 0, []byte("new"), true)
	must(t, err)
	chmod()
	must(t, d.FS.Flush(bg, h))
	if attr, err := d.FS.Getattr(bg, ino); err != nil || attr.Inode.Mode != 0o4755 {
		t.Fatalf("mode %o, %v", attr.Inode.Mode, err)
	}
}

// The commit of a write does not undo a chmod on another mount.
func TestCommitKeepsALaterChmodOfAnotherMount(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.Join(vfs.Options{})
	ino, h := createFile(t, d.FS, "tool")
	must(t, d.FS.Flush(bg, h))
	for _, tc := range []struct{ mode, want uint32 }{{0o6755, 0o755}, {0o600, 0o600}} {
		_, err := other.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: 0o6755, Time: 1})
		must(t, err)
		_, err = d.FS.Write(bg, h, 0, []byte("new"), true)
		must(t, err)
		_, err = other.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: tc.mode, Time: 1})
		must(t, err)
		if attr, err := d.FS.Getattr(bg, ino); err != nil || attr.Inode.Mode != tc.want {
			t.Errorf("%o before the commit: %o, %v", tc.mode, attr.Inode.Mode, err)
		}
		must(t, d.FS.Flush(bg, h))
		if attr, err := other.Getattr(bg, ino); err != nil || attr.Inode.Mode != tc.want {
			t.Errorf("%o became %o, %v", tc.mode, attr.Inode.Mode, err)
		}
	}
}
