package vfs_test

import (
	"context"
	"errors"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

func TestLookupSpellingIgnoresCase(t *testing.T) {
	ctx := context.Background()
	fs := fstest.NewDrive(t, vfs.Options{}).FS
	for _, name := range []string{"One", "Two", "two"} {
		if _, err := fs.Mkdir(ctx, vfs.Caller{}, meta.Root, name, 0o755, nil); err != nil {
			t.Fatal(err)
		}
	}

	for name, want := range map[string]string{"ONE": "One", "One": "One", "Two": "Two", "two": "two", "three": ""} {
		spelling, err := fs.LookupSpelling(ctx, meta.Root, name)
		if spelling != want || (want == "") != errors.Is(err, fault.NotExist) {
			t.Errorf("%s: %q, %v", name, spelling, err)
		}
	}
}

// The flags and the birth time of an open delegated file wait for its commit, like other attributes.
func TestFlagsAndBirthTimeSurviveAFlush(t *testing.T) {
	ctx := context.Background()
	fs := fstest.NewDrive(t, vfs.Options{}).FS
	e, opened, err := fs.Create(ctx, vfs.Caller{}, meta.Root, "f", 0o644, vfs.OpenMode{Write: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	setFlags := meta.SetAttr{Mask: meta.SetFlags | meta.SetBtime, Flags: meta.System, Btime: 77, Time: 1e18}

	requireAttrs := func(a vfs.Attr, err error) {
		t.Helper()
		if err != nil || a.Inode.Flags != meta.System || a.Inode.Btime != 77 {
			t.Fatalf("%+v, %v", a, err)
		}
	}

	requireAttrs(fs.Setattr(ctx, e.Inode.Ino, setFlags))
	if _, err := fs.Write(ctx, opened.Handle, 0, []byte("bytes"), false); err != nil {
		t.Fatal(err)
	}
	requireAttrs(fs.Getattr(ctx, e.Inode.Ino))
	if err := fs.Flush(ctx, opened.Handle); err != nil {
		t.Fatal(err)
	}
	fs.Release(opened.Handle)
	requireAttrs(fs.Getattr(ctx, e.Inode.Ino))
}
