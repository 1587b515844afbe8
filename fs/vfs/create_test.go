package vfs_test

import (
	"errors"
	"testing"

	"dfs/fs/coherence"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// If another mount creates the file first, Create opens that file only for a caller who needs no permission check.
func TestCreateOpensExistingFileOnlyForItsOwner(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	alice, bob := vfs.Caller{UID: 1001, GID: 100}, vfs.Caller{UID: 1002, GID: 100}
	refs := refCounts{}
	for name, c := range map[string]struct {
		by   vfs.Caller
		perm uint32
		mode vfs.OpenMode
		want error
	}{
		"hers":                  {alice, 0o600, readWrite, nil},
		"hers to read":          {alice, 0o400, vfs.OpenMode{Read: true}, nil},
		"hers, read-only":       {alice, 0o400, readWrite, fault.Stale},
		"hers, not to be cut":   {alice, 0o400, vfs.OpenMode{Read: true, Trunc: true}, fault.Stale},
		"his":                   {bob, 0o600, readWrite, fault.Stale},
		"his, but for everyone": {bob, 0o666, readWrite, fault.Stale}, // which the kernel will find
	} {
		e, o, err := d.FS.Create(bg, c.by, meta.Root, name, c.perm, readWrite, nil)
		must(t, err)
		d.FS.Release(o.Handle)

		got, _, err := d.FS.Create(bg, alice, meta.Root, name, 0o644, c.mode, refs)
		if !errors.Is(err, c.want) || (err == nil && got.Inode.Ino != e.Inode.Ino) {
			t.Errorf("%s: %v", name, err)
		}
		if want := map[bool]int{true: 1}[c.want == nil]; refs[e.Inode.Ino] != want {
			t.Errorf("%s: %d references", name, refs[e.Inode.Ino])
		}
	}

	_, err := d.FS.Mknod(bg, alice, meta.Root, "fifo", meta.Fifo, 0o600, 0, nil)
	must(t, err)
	_, err = d.FS.Symlink(bg, alice, meta.Root, "link", "hers", nil)
	must(t, err)
	_, err = d.FS.Mkdir(bg, alice, meta.Root, "dir", 0o700, nil)
	must(t, err)
	for name, want := range map[string]error{"fifo": fault.Stale, "link": fault.Stale, "dir": fault.IsDir} {
		if _, _, err := d.FS.Create(bg, alice, meta.Root, name, 0o644, readWrite, refs); !errors.Is(err, want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Create succeeds if the name existed for a moment and is gone.
func TestCreateSucceedsIfExistingNameVanishes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, _ := createFile(t, d.FS, "lock")
	c := &leaseCoherence{}
	gone := false

	c.beforeRead = func(o coherence.CachedObject) {
		if o == coherence.Entry(meta.Root, "lock") && !gone {
			gone = true
			must(t, d.FS.Unlink(bg, meta.Root, "lock"))
		}
	}

	e, o, err := remountWithLease(d, c).Create(bg, vfs.Caller{}, meta.Root, "lock", 0o644, readWrite, nil)
	if err != nil || e.Inode.Ino == ino || o.Handle == 0 || !gone {
		t.Fatalf("%+v, %v", e, err)
	}
}
