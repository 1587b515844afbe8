package winfsp

import (
	"runtime"
	"slices"
	"syscall"
	"testing"

	"dfs/fs/mount"
	"dfs/net/fault"
)

// The metrics of both systems count the same faults of the drive under the same names.
func TestFailuresOfTheDriveAreCounted(t *testing.T) {
	for kind, want := range map[fault.Kind]syscall.Errno{
		fault.Other:       syscall.EIO,
		fault.Unreachable: syscall.EIO,
		fault.Timeout:     syscall.EIO,
		fault.CutOff:      syscall.EIO,
		fault.Closed:      syscall.EIO,
		fault.NoSpace:     syscall.ENOSPC,
		fault.ReadOnly:    syscall.EROFS,
		fault.NotExist:    0,
		fault.Exist:       0,
		fault.Permission:  0,
		fault.Busy:        0,
	} {
		for _, windows := range []bool{runtime.GOOS == "windows", true} {
			got := countedErrno(-errnoOf(kind, windows), windows)
			if counted := slices.Contains(mount.FailureErrnos[:], got); counted != (want != 0) ||
				(counted && got != want) {
				t.Errorf("%v, Windows %v: %v, want %v", kind, windows, got, want)
			}
		}
	}
}
