package fstest

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/net/mountinfo"
	"dfs/net/testenv"
)

const isolatedVar = "FSTEST_APART"

// IsolateMounts starts this program again in its own mount namespace, if it has the permission. TestMain of a package
// that mounts file systems must call it first.
//
// A new mount namespace, of a sandbox or of unshare(1), gets a copy of every mount, and a file system ends only with
// its last copy. So without IsolateMounts the tests of one package would find their drives and disks busy because of
// another package.
func IsolateMounts() {
	if os.Getenv(isolatedVar) != "" || !testenv.Has(testenv.Mounts) {
		return
	}
	runtime.LockOSThread() // the namespace belongs to this thread; the thread that calls exec becomes the process

	err := unshareMounts()
	if err == nil {
		err = os.Setenv(isolatedVar, "1")
	}
	if err == nil {
		err = syscall.Exec("/proc/self/exe", os.Args, os.Environ())
	}
	fmt.Fprintln(os.Stderr, "cannot create a mount namespace for the tests:", err)
	os.Exit(1)
}

// unshareMounts moves this thread to a new namespace and removes the mounts of other tests there.
func unshareMounts() error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	table, err := mountinfo.Read("/proc/thread-self/mountinfo")
	if err != nil {
		return err
	}

	tempPrefix := filepath.Clean(os.TempDir()) + "/"
	for _, m := range slices.Backward(table) {
		if strings.HasPrefix(m.Point, tempPrefix) {
			// If this fails, a test may find the mount busy, and will report it.
			_ = unix.Unmount(m.Point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		}
	}
	return nil
}
