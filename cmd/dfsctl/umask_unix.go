//go:build unix

package main

import (
	"io/fs"
	"syscall"
)

// umask is read at the start, because reading it changes it for a moment.
var umask = func() fs.FileMode {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	return fs.FileMode(mask)
}()
