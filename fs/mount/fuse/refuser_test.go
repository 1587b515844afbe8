//go:build linux

package fuse

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/fstest"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
)

// Requests before Run wait, fail together after Patience, and are answered as soon as there is a file system.
func TestRequestsTimeOutUntilFileSystemIsSet(t *testing.T) {
	mounttest.NeedFUSE(t)
	const patience = 500 * time.Millisecond
	point := t.TempDir()
	began := time.Now()
	s, err := Mount(t.Context(), point, nil, Options{Patience: patience})
	if err != nil {
		t.Fatal(err)
	}

	killed := exec.Command("stat", point)
	if err := killed.Start(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(killed.Process.Signal(os.Interrupt), ignoreExitStatus(killed.Wait())); err != nil {
		t.Error(err)
	}
	if took := time.Since(began); took >= patience {
		t.Logf("slow machine: a program ended after %v", took)
	}

	for i := range 1000 {
		if err := os.Mkdir(filepath.Join(point, "d"), 0o755); !errors.Is(err, unix.EIO) {
			t.Fatalf("request %d: %v", i, err)
		}
		if took := time.Since(began); i == 0 && took < patience {
			t.Errorf("refused after %v", took)
		}
	}

	d := fstest.NewDrive(t, vfs.Options{})
	s.SetFS(d.FS)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()

	for { // the last refusal may still be in flight
		err := os.Mkdir(filepath.Join(point, "d"), 0o755)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EIO) || time.Since(began) > time.Minute {
			t.Fatal(err)
		}
	}
}

// ignoreExitStatus drops the exit status of a program.
func ignoreExitStatus(err error) error {
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return nil
	}
	return err
}
