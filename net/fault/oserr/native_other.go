//go:build !windows

package oserr

import "syscall"

// nativeErrnos is empty, because the system returns the POSIX errors themselves.
var nativeErrnos map[syscall.Errno][]syscall.Errno
