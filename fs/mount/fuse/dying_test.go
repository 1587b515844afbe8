//go:build linux

package fuse

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/blockstore/kv/mem"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/mount"
	"dfs/fs/vfs"
)

const (
	dyingDaemonEnv = "DYING_DAEMON"
	oldKernelEnv   = "DYING_ON_OLD_KERNEL"
)

// hangingCreateStore is a metadata store whose Create ops block until they are canceled.
type hangingCreateStore struct {
	meta.Store
	createStarted chan struct{}
}

func (s hangingCreateStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	if _, ok := op.(meta.Create); ok {
		close(s.createStarted)
		<-ctx.Done()
	}
	return s.Store.Apply(ctx, op)
}

// runDeadlockingDaemon serves a drive at point. When a request creates a directory there, the daemon makes the kernel
// drop another name of the root. That waits for the root's lock, which the kernel holds until the directory is created.
func runDeadlockingDaemon(point string) error {
	m, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{UID: fstest.CurrentUser.UID})
	if err != nil {
		return err
	}
	store := hangingCreateStore{m, make(chan struct{})}
	fs := fstest.NewFS(m.Machine(), store, fstest.NewBlocks(), coherencetest.SingleMount{Store: m},
		vfs.Options{Session: m.Session()})

	s, err := Mount(context.Background(), point, fs,
		Options{Guard: []string{"/proc/self/exe", guardArg}, NoExpiry: os.Getenv(oldKernelEnv) == "true"})
	if err != nil {
		return err
	}

	go func() {
		<-store.createStarted
		_ = s.InvalEntry(meta.Root, "name")
	}()
	return s.Run(context.Background())
}

// isStuckInInvalidation reports whether a thread of the process waits for a lock in the kernel to drop a name.
func isStuckInInvalidation(pid int) bool {
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/wchan", pid))
	for _, task := range tasks {
		if waitChannel, err := os.ReadFile(task); err == nil && string(waitChannel) == "fuse_reverse_inval_entry" {
			return true
		}
	}
	return false
}

// A daemon is killed while one of its threads waits for a directory's lock, and the holder of the lock waits for the
// daemon. The guard ends both waits. The mount stays and returns errors, so that programs do not write into the
// directory below it.
func TestKilledDaemonExitsDespiteKernelDeadlock(t *testing.T) {
	t.Run("this kernel", func(t *testing.T) { killStuckDaemon(t, false) })
	t.Run("old kernel", func(t *testing.T) { killStuckDaemon(t, true) })
}

func killStuckDaemon(t *testing.T, oldKernel bool) {
	skipUnlessAbortable(t)
	point := t.TempDir()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), dyingDaemonEnv+"="+point, fmt.Sprintf("%s=%v", oldKernelEnv, oldKernel),
		"TMPDIR="+t.TempDir())
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	daemonExited := make(chan error, 1)
	go func() { daemonExited <- cmd.Wait() }()
	t.Cleanup(func() {
		if err := mount.Detach(point, true); err != nil {
			t.Error(err)
		}
	})

	for topMount, _ := mount.TopMountAt(point); topMount == nil; topMount, _ = mount.TopMountAt(point) {
		time.Sleep(time.Millisecond)
	}

	mkdirResult := make(chan error, 1)
	go func() { mkdirResult <- exec.Command("mkdir", filepath.Join(point, "d")).Run() }()
	for !isStuckInInvalidation(cmd.Process.Pid) {
		time.Sleep(time.Millisecond)
	}

	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}

	timeout := time.After(30 * time.Second)
	for range 2 {
		select {
		case <-daemonExited:
		case err := <-mkdirResult:
			if err == nil {
				t.Error("mkdir succeeded without a daemon")
			}
		case <-timeout:
			t.Fatal("the killed daemon does not end")
		}
	}

	os.Stat(filepath.Join(point, "d")) // waits until the guard has closed the device, too
	if _, err := os.Stat(filepath.Join(point, "d")); !errors.Is(err, unix.ENOTCONN) {
		t.Errorf("the mount returns %v", err)
	}
}
