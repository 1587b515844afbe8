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
	start := time.Now()
	s, err := Mount(t.Context(), point, nil, Options{Patience: patience})
	if err != nil {
		t.Fatal(err)
	}

	statCmd := exec.Command("stat", point)
	if err := statCmd.Start(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(statCmd.Process.Signal(os.Interrupt), ignoreExitStatus(statCmd.Wait())); err != nil {
		t.Error(err)
	}
	if elapsed := time.Since(start); elapsed >= patience {
		t.Logf("slow machine: a program ended after %v", elapsed)
	}

	for i := range 1000 {
		if err := os.Mkdir(filepath.Join(point, "d"), 0o755); !errors.Is(err, unix.EIO) {
			t.Fatalf("request %d: %v", i, err)
		}
		if elapsed := time.Since(start); i == 0 && elapsed < patience {
			t.Errorf("refused after %v", elapsed)
		}
	}

	d := fstest.NewDrive(t, vfs.Options{})
	s.SetFS(d.FS)
	ctx, cancel := context.WithCancel(context.Background())
	runResult := make(chan error, 1)
	go func() { runResult <- s.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-runResult; err != nil {
			t.Error(err)
		}
	}()

	for { // the last refusal may still be in flight
		err := os.Mkdir(filepath.Join(point, "d"), 0o755)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EIO) || time.Since(start) > time.Minute {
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
