//go:build linux

package fuse

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// NFS servers keep handles for days. They open files whose inodes the kernel has long forgotten.
func TestFileHandlesOutliveTheKernelCache(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	dir := filepath.Join(s.Point(), "d", "e")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "f")
	if err := os.WriteFile(path, []byte("hello"), 0o644); err != nil {
		t.Fatal(err)
	}

	handle, _, err := unix.NameToHandleAt(unix.AT_FDCWD, path, 0)
	if err != nil {
		t.Fatal(err)
	}
	dirHandle, _, err := unix.NameToHandleAt(unix.AT_FDCWD, dir, 0)
	if err != nil {
		t.Fatal(err)
	}

	mountFD, err := unix.Open(s.Point(), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(mountFD)
	dropKernelCaches := func() { // a remount drops the unused names and inodes of this file system alone
		if err := unix.Mount("", s.Point(), "", unix.MS_REMOUNT|unix.MS_NOSUID|unix.MS_NODEV, ""); err != nil {
			t.Skip("the kernel's caches cannot be dropped: ", err)
		}
	}

	dropKernelCaches()
	fd, err := unix.OpenByHandleAt(mountFD, handle, unix.O_RDONLY|unix.O_CLOEXEC)
	if err != nil {
		t.Fatalf("a file that is there: %v", err)
	}
	b := make([]byte, 10)
	if n, err := unix.Read(fd, b); err != nil || string(b[:n]) != "hello" {
		t.Errorf("%q %v", b[:n], err)
	}
	unix.Close(fd)

	dropKernelCaches()
	if fd, err = unix.OpenByHandleAt(mountFD, dirHandle, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC); err != nil {
		t.Fatalf("a directory that is there: %v", err)
	}
	// The kernel finds the way from the root by "..", and the names by listing.
	if gotPath, err := os.Readlink("/proc/self/fd/" + strconv.Itoa(fd)); err != nil || gotPath != dir {
		t.Errorf("the directory is at %q, not %q: %v", gotPath, dir, err)
	}
	unix.Close(fd)

	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	dropKernelCaches()
	if _, err := unix.OpenByHandleAt(mountFD, handle, unix.O_RDONLY); err != unix.ESTALE {
		t.Errorf("a file that is deleted: %v", err)
	}
}
