//go:build linux

package fuse

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/echo"
	"dfs/fs/mount/guard"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// These arguments make this program the guard of a mount, or its dfs-echo.
const guardArg, echoArg = "guard", "echo"

// TestMain also runs the helper processes that disableKernelPoll and startLockClient create.
func TestMain(m *testing.M) {
	fstest.RunIfChild()
	if len(os.Args) > 1 && os.Args[1] == guardArg {
		exitHelper(guard.Main(os.Args[1:]))
	}
	if len(os.Args) > 1 && os.Args[1] == echoArg {
		exitHelper(echo.Main())
	}
	if point := os.Getenv(dyingDaemonEnv); point != "" {
		exitHelper(runDeadlockingDaemon(point))
	}
	if dir := os.Getenv("LOCK_PROGRAM"); dir != "" {
		runLockClient(dir)
		os.Exit(0)
	}
	if path := os.Getenv("TOUCH_MOUNT"); path != "" {
		f, err := os.Open(path)
		if err != nil {
			os.Exit(1)
		}
		f.Close()
		os.Exit(0)
	}

	fstest.IsolateMounts()
	testenv.DefaultSignals()
	os.Exit(m.Run())
}

// exitHelper exits a helper process.
func exitHelper(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// disableKernelPoll makes another process open a file of the mount. Go polls every file that it opens, in a system call
// that its scheduler does not know to block. After the reply to the first poll (there is none), the kernel never sends
// POLL again. Then this process may use its own mount, but must not map its files.
func disableKernelPoll(t *testing.T, point string, fs *vfs.FS) {
	t.Helper()
	ctx := context.Background()
	_, opened, err := fs.Create(ctx, vfs.Caller{}, meta.Root, ".touch", 0o644, vfs.OpenMode{Write: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	fs.Release(opened.Handle)

	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "TOUCH_MOUNT="+filepath.Join(point, ".touch"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("touch %s: %v: %s", point, err, out)
	}

	if err := fs.Unlink(ctx, meta.Root, ".touch"); err != nil {
		t.Fatal(err)
	}
}

// skipUnlessAbortable skips the test if this user cannot mount, or cannot end the connection of a mount that is in use.
func skipUnlessAbortable(t *testing.T) {
	t.Helper()
	mounttest.NeedFUSE(t)
	if topMount, _ := mount.TopMountAt("/sys/fs/fuse/connections"); topMount == nil || topMount.Type != "fusectl" {
		testenv.Need(t, testenv.Mounts)
	}
}

// mountDrive mounts a new drive for the length of a test. It skips the test if /dev/fuse is missing or must not be
// used.
func mountDrive(t *testing.T, opts Options) (*Server, *fstest.Drive) {
	t.Helper()
	return mountDriveWith(t, opts, func(*fstest.Drive) {})
}

// mountDriveWith is mountDrive, but lets configure modify the drive first.
func mountDriveWith(t *testing.T, opts Options, configure func(*fstest.Drive)) (*Server, *fstest.Drive) {
	t.Helper()
	mounttest.NeedFUSE(t)
	point := filepath.Join(t.TempDir(), "drive")
	if err := os.Mkdir(point, 0o755); err != nil {
		t.Fatal(err)
	}

	d := fstest.NewDrive(t, vfs.Options{})
	configure(d)
	s, err := Mount(context.Background(), point, d.FS, opts)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	runResults := make(chan error, 2)
	go func() { runResults <- d.FS.Run(ctx) }()
	go func() { runResults <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		for range 2 {
			if err := <-runResults; err != nil {
				t.Error(err)
			}
		}
		if topMount, _ := mount.TopMountAt(point); topMount != nil {
			t.Errorf("still mounted: %+v", topMount)
		}
	})

	disableKernelPoll(t, point, d.FS)
	return s, d
}

// TestMountPassesFileSystemContract runs the contract through the kernel.
func TestMountPassesFileSystemContract(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree {
		s, _ := mountDrive(t, Options{})
		return fstest.Dir(s.Point())
	})
}
