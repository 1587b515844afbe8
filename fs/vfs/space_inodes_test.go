package vfs_test

import (
	"math"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// Otherwise statfs gives EOVERFLOW in 32-bit programs without large-file support.
func TestNumberOfInodesFitsInto32Bits(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	createFile(t, d.FS, "f")
	s, err := d.FS.Statfs(bg, meta.Root)
	must(t, err)
	if s.FreeInodes == 0 || s.Inodes+s.FreeInodes > math.MaxInt32 {
		t.Errorf("%d inodes are used, and %d free", s.Inodes, s.FreeInodes)
	}
}
