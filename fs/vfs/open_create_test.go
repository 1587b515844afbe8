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
	for name, tc := range map[string]struct {
		creator vfs.Caller
		perm    uint32
		mode    vfs.OpenMode
		want    error
	}{
		"hers":                  {alice, 0o600, readWrite, nil},
		"hers to read":          {alice, 0o400, vfs.OpenMode{Read: true}, nil},
		"hers, read-only":       {alice, 0o400, readWrite, fault.Stale},
		"hers, not to be cut":   {alice, 0o400, vfs.OpenMode{Read: true, Trunc: true}, fault.Stale},
		"his":                   {bob, 0o600, readWrite, fault.Stale},
		"his, but for everyone": {bob, 0o666, readWrite, fault.Stale}, // which the kernel will find
	} {
		e, opened, err := d.FS.Create(bg, tc.creator, meta.Root, name, tc.perm, readWrite, nil)
		must(t, err)
		d.FS.Release(opened.Handle)

		got, _, err := d.FS.Create(bg, alice, meta.Root, name, 0o644, tc.mode, refs)
		if !errors.Is(err, tc.want) || (err == nil && got.Inode.Ino != e.Inode.Ino) {
			t.Errorf("%s: %v", name, err)
		}
		if want := map[bool]int{true: 1}[tc.want == nil]; refs[e.Inode.Ino] != want {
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
	leases := &leaseCoherence{}
	unlinked := false

	leases.beforeRead = func(opened coherence.CachedObject) {
		if opened == coherence.Entry(meta.Root, "lock") && !unlinked {
			unlinked = true
			must(t, d.FS.Unlink(bg, meta.Root, "lock"))
		}
	}

	e, opened, err := remountWithLease(d, leases).Create(bg, vfs.Caller{}, meta.Root, "lock", 0o644, readWrite, nil)
	if err != nil || e.Inode.Ino == ino || opened.Handle == 0 || !unlinked {
		t.Fatalf("%+v, %v", e, err)
	}
}
