package oserr

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/windows"
)

func TestSharingViolationIsEBUSY(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	checkErrno(t, os.Remove(f.Name()), syscall.EBUSY)
}

func TestNativeErrnosMapToOneErrnoEach(t *testing.T) {
	seen := map[syscall.Errno]bool{}
	for _, numbers := range nativeErrnos {
		for _, errno := range numbers {
			if seen[errno] || os.IsNotExist(errno) {
				t.Errorf("error %d has two meanings", errno)
			}
			seen[errno] = true
		}
	}
	if !Is(&os.PathError{Op: "write", Err: windows.ERROR_DISK_FULL}, syscall.ENOSPC) {
		t.Error("a full disk is not recognized")
	}
}
