//go:build linux

package fuse

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/meta"
)

func TestWhiteoutMarksTheMountWhileItsDirectoryIsKnown(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	workDir := filepath.Join(s.Point(), "work")
	a, b := filepath.Join(workDir, "a"), filepath.Join(workDir, "b")
	if err := errors.Join(os.Mkdir(workDir, 0o755), os.WriteFile(b, nil, 0o644), os.Rename(b, a)); err != nil {
		t.Fatal(err)
	}

	if s.IsOverlayUpper() {
		t.Fatal("overlaid after a plain rename")
	}
	if err := unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_WHITEOUT); err != nil ||
		!s.IsOverlayUpper() {
		t.Fatalf("overlaid: %v, %v", s.IsOverlayUpper(), err)
	}

	if err := os.RemoveAll(workDir); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); s.IsOverlayUpper(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("still overlaid after the directory was removed")
		}
	}
}

// IsOverlayUpper is never called on a kernel that cannot expire names.
func TestForgottenDirectoriesOfWhiteoutsDoNotPileUp(t *testing.T) {
	const workDir = meta.Root + 1
	r := newRawFS(nil)
	r.refs.Add(workDir)
	for dir := range meta.Ino(1000) {
		r.overlays.add(workDir+dir, &r.refs)
	}
	if dirs := r.overlays.dirs; !dirs[workDir] || len(dirs) > 10 {
		t.Errorf("%d directories are recorded; the one that the kernel knows: %v", len(dirs), dirs[workDir])
	}
}
