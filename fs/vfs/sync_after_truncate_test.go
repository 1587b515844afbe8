package vfs_test

import (
	"strings"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// If a closed file is truncated by its path, later bytes are synced before their commit, because no older bytes are
// left.
func TestBytesAfterTruncationByPathAreDurable(t *testing.T) {
	for _, size := range []int64{0, 3, 512, 700} {
		d := fstest.NewDrive(t, vfs.Options{})
		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, strings.Repeat("synced", 200))
		must(t, d.FS.Fsync(bg, h))
		must(t, d.FS.Flush(bg, h))
		d.FS.Release(h) // the truncation must find no open handle
		d.FS.FlushAll(bg)

		_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: size})
		must(t, err)
		opened, err := d.FS.Open(bg, ino, readWrite)
		must(t, err)
		writeString(t, d.FS, opened.Handle, size, "new")
		must(t, d.FS.Flush(bg, opened.Handle))

		d.Blocks.CutPower()
		if _, err := d.FS.Read(bg, opened.Handle, 0, make([]byte, 2000)); err != nil {
			t.Errorf("truncated to %d, after a power cut: %v", size, err)
		}
	}
}
