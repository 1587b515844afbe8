package vfs_test

import (
	"strings"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
)

func TestNewNameTriesToPublishItsFile(t *testing.T) {
	text := strings.Repeat("x", 5000)
	for call, giveName := range map[string]func(*vfs.FS, meta.Ino) error{
		"rename": func(fs *vfs.FS, _ meta.Ino) error { return fs.Rename(bg, meta.Root, "tmp", meta.Root, "done", 0) },
		"link":   func(fs *vfs.FS, ino meta.Ino) error { return errorOf(fs.Link(bg, ino, meta.Root, "done", nil)) },
	} {
		for _, writeErr := range []error{nil, fault.NoSpace} {
			mounts := vfstest.NewMountPair(t)
			ino, h, _ := mounts.OpenOnBoth(t, "tmp")
			mounts.Blocks.OnWrite = func([]byte) error { return writeErr }
			writeString(t, mounts.A, h, 0, text)
			must(t, giveName(mounts.A, ino))
			if writeErr != nil {
				mounts.Blocks.OnWrite = nil
				mounts.A.FlushAll(bg)
			}
			if got := readContent(t, mounts.B, ino); got != text {
				t.Errorf("%s, flush: %v: the other mount reads %d bytes", call, writeErr, len(got))
			}
		}
	}
}
