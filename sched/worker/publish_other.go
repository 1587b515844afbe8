//go:build !linux

package worker

import (
	"io/fs"
	"os"
)

// renameIfAbsent is like os.Rename, but returns fs.ErrExist if the target exists. It misses a target that appears at
// the same moment.
func renameIfAbsent(from, to string) error {
	if _, err := os.Lstat(to); err == nil {
		return fs.ErrExist
	}
	return os.Rename(from, to)
}
