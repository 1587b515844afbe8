//go:build linux

package fuse

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/fstest"
	"dfs/fs/mount"
	"dfs/fs/vfs"
)

// A disconnected mount stays in place, and programs get errors there, even if its server is told to end at the same
// moment.
func TestDisconnectedMountStaysInPlace(t *testing.T) {
	skipUnlessAbortable(t)
	d := fstest.NewDrive(t, vfs.Options{})
	for range 20 {
		point := filepath.Join(t.TempDir(), "drive")
		if err := os.Mkdir(point, 0o755); err != nil {
			t.Fatal(err)
		}
		s, err := Mount(context.Background(), point, d.FS, Options{})
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithCancel(context.Background())
		runResult := make(chan error, 1)
		go func() { runResult <- s.Run(ctx) }()
		if _, err := os.Stat(point); err != nil {
			t.Error(err)
		}

		if err := s.Disconnect(); err != nil {
			t.Error(err)
		}
		cancel()
		if err := <-runResult; err != nil {
			t.Error(err)
		}

		err = os.WriteFile(filepath.Join(point, "beneath"), nil, 0o644)
		topMount, _ := mount.TopMountAt(point)
		if topMount == nil || (!errors.Is(err, unix.ENOTCONN) && !errors.Is(err, unix.ECONNABORTED)) {
			t.Fatalf("mounted: %v; a write there: %v", topMount != nil, err)
		}
		if err := mount.Detach(point, true); err != nil {
			t.Fatal(err)
		}
	}
}

// A user cannot abort a connection without fusectl. Writes must fail all the same, because nothing would flush them.
func TestDisconnectWithoutAbortRefusesWrites(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	f, err := os.Create(filepath.Join(s.Point(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	if os.Geteuid() == 0 { // nor can root, once the mount is detached
		err = unix.Unmount(s.Point(), unix.MNT_DETACH)
	} else {
		err = mount.Detach(s.Point(), true)
	}
	if err = errors.Join(err, s.Disconnect()); err != nil || s.hasEnded() {
		t.Fatalf("ended: %v, %v", s.hasEnded(), err)
	}

	if _, err := f.WriteString("x"); err == nil {
		t.Error("a write after the end of the mount succeeded")
	}
}
