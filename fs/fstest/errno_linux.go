package fstest

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// errnoName returns the name of a system call's error.
func errnoName(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return unix.ErrnoName(errno)
	}
	return fmt.Sprint(err)
}
