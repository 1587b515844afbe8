package vfs_test

import (
	"strconv"
	"testing"

	"dfs/fs/acl"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

func TestFileACLsFindsTheLastEntryOfALargeDirectory(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	apply := func(op meta.Op) meta.Ino {
		result, err := d.Meta.Apply(bg, op)
		must(t, err)
		return result.Inode.Ino
	}
	const files = 4100 // more than a page
	for i := range files {
		apply(meta.Create{Dir: meta.Root, Name: strconv.Itoa(i), Type: meta.File, Mode: 0o644})
	}
	handle, err := d.FS.Opendir(bg, meta.Root)
	must(t, err)
	entries, err := d.FS.Readdir(bg, handle, 0, files, false, nil)
	must(t, err)

	apply(meta.TakeSnapshot{Dir: meta.Root, Name: "without"})
	apply(meta.SetXattr{Ino: entries[files-1].Inode.Ino, Name: meta.AccessACL, Value: extendedACL.Append(nil)})
	snapshots := apply(meta.TakeSnapshot{Dir: meta.Root, Name: "with"})

	for name, want := range map[string]string{"without": "0", "with": "1"} {
		top, err := d.FS.Lookup(bg, snapshots, name, nil)
		must(t, err)
		got, err := d.FS.FileACLs(bg, acl.Subject{}, top.Inode.Ino)
		if err != nil || string(got) != want {
			t.Errorf("snapshot %q: got %q and %v, want %q", name, got, err, want)
		}
	}
}
