//go:build linux

package fuse

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

func TestWalks(t *testing.T) {
	var w walks
	now := time.Unix(1e9, 0)
	expect := func(when string, want int) {
		t.Helper()
		got := 0
		for ; got <= want && w.begin(now); got++ {
			now = now.Add(time.Millisecond)
		}
		if got != want {
			t.Fatalf("%s, %d listings have attributes, want %d", when, got, want)
		}
	}
	w.asked(meta.File)
	expect("at first", walkBegins)
	w.asked(meta.Dir)
	expect("during the walk", 0)
	w.asked(meta.File)
	expect("after a wrong guess", walkRetry)
	w.asked(meta.File)
	now = now.Add(2 * walkPause)
	expect("after a pause", walkBegins)
}

// A walk that reads attributes gets the right ones, and pays with look-ups in few directories.
func TestWalkWithAttributes(t *testing.T) {
	const dirs, names = 4 * walkBegins, 10
	l, ctx := newListed(t), context.Background()
	for d := range dirs {
		e, err := l.other.Mkdir(ctx, vfs.Caller{}, l.dir, fmt.Sprint(d), 0o755, nil)
		for i := 0; i < names && err == nil; i++ {
			_, err = l.other.Symlink(ctx, vfs.Caller{}, e.Inode.Ino, fmt.Sprintf("%0*d", i+1, 0),
				fmt.Sprintf("%0*d", i+1, 1), nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	seen := 0
	err := filepath.Walk(filepath.Join(l.s.Point(), "d"), func(path string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			if seen++; info.Size() != int64(len(info.Name())) {
				t.Errorf("%s has %d bytes", path, info.Size())
			}
		}
		return err
	})
	if err != nil || seen != dirs*names {
		t.Fatalf("the walk saw %d names of %d: %v", seen, dirs*names, err)
	}
	if n := l.requests("lookup"); n > dirs*names/4 {
		t.Errorf("%d look-ups for %d names", n, dirs*names)
	}
}
