package access

import (
	"errors"
	"strings"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/fault"
)

func TestResolvePath(t *testing.T) {
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{})
	if err != nil {
		t.Fatal(err)
	}

	create := func(dir meta.Ino, name string, typ meta.InodeType, target string) meta.Ino {
		t.Helper()
		result, err := local.Apply(t.Context(),
			meta.Create{Dir: dir, Name: name, Type: typ, Mode: 0o755, Target: target})
		if err != nil {
			t.Fatal(err)
		}
		return result.Inode.Ino
	}

	dirA := create(meta.Root, "a", meta.Dir, "")
	dirB := create(dirA, "b", meta.Dir, "")
	file := create(dirB, "f", meta.File, "")
	upLink := create(dirB, "up", meta.Symlink, "../../a")
	create(meta.Root, "down", meta.Symlink, "a/./b")
	create(meta.Root, "out", meta.Symlink, "/etc")
	create(meta.Root, "above", meta.Symlink, "../../a")
	create(meta.Root, "ping", meta.Symlink, "pong/x")
	create(meta.Root, "pong", meta.Symlink, "ping/x")

	view, err := local.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()

	for _, c := range []struct {
		path string
		want meta.Ino
		kind fault.Kind
	}{
		{path: "", want: meta.Root},
		{path: "/", want: meta.Root},
		{path: ".", want: meta.Root},
		{path: "/a/b/f", want: file},
		{path: "a//b/./f", want: file},
		{path: "../../a", want: dirA},
		{path: "a/b/..", want: dirA},
		{path: "a/b/../../..", want: meta.Root},
		{path: "a/b/up", want: upLink}, // a symbolic link in the last element is not followed
		{path: "a/b/up/", want: dirA},
		{path: "a/b/up/b/f", want: file},
		{path: "down/f", want: file},
		{path: "down/..", want: dirA}, // outside of the link's target
		{path: "above/b", want: dirB},
		{path: "down/up/b/up/b/f", want: file},
		{path: "a/x", kind: fault.NotExist},
		{path: "a/b/f/x", kind: fault.NotDir},
		{path: "a/" + strings.Repeat("x", 300), kind: fault.NameTooLong},
		{path: "out/passwd", kind: fault.Loop},
		{path: "ping/x", kind: fault.Loop},
	} {
		got, err := ResolvePath(view, c.path, func(meta.Inode) bool { return true })
		switch {
		case c.kind != 0 && !errors.Is(err, c.kind):
			t.Errorf("%q: %v, want %v", c.path, err, c.kind)
		case c.kind == 0 && (err != nil || got.Ino != c.want):
			t.Errorf("%q: inode %d, want %d, %v", c.path, got.Ino, c.want, err)
		}
	}
}
