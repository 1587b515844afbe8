//go:build !windows

package oserr

import "syscall"

// native is empty, because the system returns the POSIX errors themselves.
var native map[syscall.Errno][]syscall.Errno
