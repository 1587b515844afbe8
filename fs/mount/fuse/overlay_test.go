//go:build linux

package fuse

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestWhiteoutMarksTheMountWhileItsDirectoryIsKnown(t *testing.T) {
	s, _ := mounted(t, Options{})
	work := filepath.Join(s.Point(), "work")
	a, b := filepath.Join(work, "a"), filepath.Join(work, "b")
	if err := errors.Join(os.Mkdir(work, 0o755), os.WriteFile(b, nil, 0o644), os.Rename(b, a)); err != nil {
		t.Fatal(err)
	}
	if s.Overlaid() {
		t.Fatal("overlaid after a plain rename")
	}
	if err := unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_WHITEOUT); err != nil || !s.Overlaid() {
		t.Fatalf("overlaid: %v, %v", s.Overlaid(), err)
	}
	if err := os.RemoveAll(work); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(time.Minute); s.Overlaid(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("still overlaid after the directory was removed")
		}
	}
}
