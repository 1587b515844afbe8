package vfs_test

import (
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/vfs"
)

// The windows of a growing file are committed from the front. So other mounts can read everything up to its size.
func TestGrowingFileIsCommittedWithoutHoles(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "download")
	writeString(t, d.FS, h, 0, string(make([]byte, 1<<20)))
	must(t, d.FS.Flush(bg, h))

	flushes := 0
	d.Blocks.OnWrite = func([]byte) error {
		v, err := d.Meta.At(0)
		must(t, err)
		defer v.Close()
		st, err := v.Stat(ino)
		must(t, err)
		if mappedBytes := extentMapOf(t, d, ino).Bytes(); mappedBytes != st.Size {
			t.Errorf("%d of %d bytes are there", mappedBytes, st.Size)
		}
		flushes++
		return nil
	}

	writeString(t, d.FS, h, 1<<20, string(make([]byte, 15<<20)))
	if flushes != 4 {
		t.Errorf("%d flushes of four windows", flushes)
	}
}
