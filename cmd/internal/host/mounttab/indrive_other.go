//go:build !linux

package mounttab

import (
	"os"
	"path/filepath"
)

// OpenInDrive opens a directory of the drive. Its inode number is unknown, and returned as 0. With create it makes the
// missing directories.
func OpenInDrive(mount, path string, create bool) (dir *os.File, ino uint64, err error) {
	full := filepath.Join(mount+string(filepath.Separator), path)
	if create {
		if err := os.MkdirAll(full, 0o700); err != nil {
			return nil, 0, err
		}
	}
	dir, err = os.Open(full)
	return dir, 0, err
}

// PathOfOpen returns the path of an open directory.
func PathOfOpen(dir *os.File) string { return dir.Name() }
