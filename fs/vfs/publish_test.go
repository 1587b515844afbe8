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
	for call, name := range map[string]func(*vfs.FS, meta.Ino) error{
		"rename": func(f *vfs.FS, _ meta.Ino) error { return f.Rename(bg, meta.Root, "tmp", meta.Root, "done", 0) },
		"link":   func(f *vfs.FS, ino meta.Ino) error { return errorOf(f.Link(bg, ino, meta.Root, "done", nil)) },
	} {
		for _, failure := range []error{nil, fault.NoSpace} {
			m := vfstest.NewMountPair(t)
			ino, h, _ := m.OpenOnBoth(t, "tmp")
			m.Blocks.OnWrite = func([]byte) error { return failure }
			writeString(t, m.A, h, 0, text)
			must(t, name(m.A, ino))
			if failure != nil {
				m.Blocks.OnWrite = nil
				m.A.FlushAll(bg)
			}
			if got := readContent(t, m.B, ino); got != text {
				t.Errorf("%s, flush: %v: the other mount reads %d bytes", call, failure, len(got))
			}
		}
	}
}
