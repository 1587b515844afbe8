package oserr

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"dfs/net/fault"
)

func TestWrapMapsErrnosToFaultKinds(t *testing.T) {
	for errno, want := range map[syscall.Errno]fault.Kind{
		syscall.EACCES: fault.Permission,
		syscall.EIO:    fault.ReadOnly,
		syscall.EROFS:  fault.ReadOnly,
		syscall.ENOSPC: fault.Refused,
	} {
		err := Wrap("lock", &fs.PathError{Op: "open", Path: "file", Err: errno})
		blamesDisk := strings.Contains(err.Error(), "the disk has failed")
		if fault.KindOf(err) != want || !Is(err, errno) || blamesDisk != (errno == syscall.EIO) {
			t.Errorf("%v became %v", errno, err)
		}
	}
	if err := Wrap("lock", nil); err != nil {
		t.Error(err)
	}
}
