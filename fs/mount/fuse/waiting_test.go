//go:build linux

package fuse

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/fstest"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// startLockWaiters holds a lock on a new file, and starts n calls that wait for it. Each gives the lock back at once.
// It returns when the mount has all their requests.
func startLockWaiters(t *testing.T, s *Server, n int) (holder int, results chan error) {
	t.Helper()
	openLockFile := func() int {
		fd, err := unix.Open(filepath.Join(s.Point(), "locked"), unix.O_CREAT|unix.O_RDWR|unix.O_CLOEXEC, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { unix.Close(fd) })
		return fd
	}

	holder = openLockFile()
	results = make(chan error, n)
	if err := unix.Flock(holder, unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}

	for range n {
		fd := openLockFile()
		go func() {
			err := unix.Flock(fd, unix.LOCK_EX)
			for err == unix.EINTR {
				err = unix.Flock(fd, unix.LOCK_EX)
			}
			if err == nil {
				err = unix.Flock(fd, unix.LOCK_UN)
			}
			results <- err
		}()
	}
	awaitLockWaiters(t, n)
	return holder, results
}

// awaitLockWaiters returns when the mount has n requests that wait for a lock.
func awaitLockWaiters(t *testing.T, n int) {
	t.Helper()
	waitUntil(t, "all requests to arrive", func() bool {
		stacks := make([]byte, 4<<20)
		return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte(".SetLkw(")) >= n
	})
}

func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for start := time.Now(); !done(); time.Sleep(time.Millisecond) {
		if time.Since(start) > time.Minute {
			t.Fatal("waited in vain for " + what)
		}
	}
}

func TestWaitingRequestsDoNotBlockOthers(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	const n = 100
	s, _ := mountDriveWith(t, Options{}, func(d *fstest.Drive) { d.Meta.Machine().Subscribe(changeForwarder{d}) })
	holder, waiterResults := startLockWaiters(t, s, n)

	if err := os.WriteFile(filepath.Join(s.Point(), "other"), make([]byte, 3<<20), 0o644); err != nil {
		t.Error(err)
	}
	if err := unix.Flock(holder, unix.LOCK_UN); err != nil {
		t.Fatal(err)
	}
	for range n {
		if err := <-waiterResults; err != nil {
			t.Error(err)
		}
	}
}

// Quick requests of one thread make the mount serial. If its next request waits, other programs must be answered.
func TestWaitingRequestInSerialModeBlocksNoOthers(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	s, _ := mountDriveWith(t, Options{}, func(d *fstest.Drive) { d.Meta.Machine().Subscribe(changeForwarder{d}) })
	holder, _ := startLockWaiters(t, s, 0)
	waiter, err := unix.Open(filepath.Join(s.Point(), "locked"), unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(waiter)

	lockResult, unlockResult := make(chan error, 1), make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		for range 20 * serialStreakMin {
			_, _ = unix.Flistxattr(waiter, nil) // the kernel caches no answer to this
		}
		err := unix.Flock(waiter, unix.LOCK_EX)
		for err == unix.EINTR {
			err = unix.Flock(waiter, unix.LOCK_EX)
		}
		lockResult <- err
	}()

	awaitLockWaiters(t, 1)
	go func() { unlockResult <- unix.Flock(holder, unix.LOCK_UN) }()
	defer s.Unmount() // frees both calls if the test fails
	waitUntil(t, "the lock", func() bool { return len(lockResult) > 0 })
	if err := errors.Join(<-unlockResult, <-lockResult); err != nil {
		t.Error(err)
	}
}

func TestMountEndsWhileALockIsAwaited(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	skipUnlessAbortable(t)
	d := fstest.NewDrive(t, vfs.Options{})
	s, err := Mount(context.Background(), t.TempDir(), d.FS, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Unmount()

	runResult := make(chan error, 1)
	go func() { runResult <- s.Run(context.Background()) }()
	_, waiterResults := startLockWaiters(t, s, 3)

	if err := s.Unmount(); err != nil {
		t.Fatal(err)
	}

	waitUntil(t, "the end of Run", func() bool { return len(runResult) > 0 })
	if err := <-runResult; err != nil {
		t.Error(err)
	}
	for range 3 {
		if <-waiterResults == nil {
			t.Error("a lock was granted twice")
		}
	}
}
