package dirlock

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

// lock takes a lock on f, which ends when f is closed.
func lock(f *os.File, exclusive bool) (busy bool, err error) {
	how := uint32(windows.LOCKFILE_FAIL_IMMEDIATELY)
	if exclusive {
		how |= windows.LOCKFILE_EXCLUSIVE_LOCK
	}
	err = windows.LockFileEx(windows.Handle(f.Fd()), how, 0, 1, 0, &windows.Overlapped{})
	return errors.Is(err, windows.ERROR_LOCK_VIOLATION), err
}

// unlock does nothing: closing f ends the lock, because no other process has a copy of f.
func unlock(*os.File) error { return nil }
