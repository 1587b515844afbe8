//go:build !linux

package backup

import (
	"os"
	"path/filepath"
	"syscall"
)

// checkOwner accepts every caller who can open the control socket.
func checkOwner(string) error { return nil }

func sameDisk(a, b string) bool {
	return filepath.VolumeName(a) != "" && filepath.VolumeName(a) == filepath.VolumeName(b)
}

// openInDrive opens a directory of the drive. Its inode number is unknown, and returned as 0.
func openInDrive(mount, path string) (dir *os.File, ino uint64, err error) {
	dir, err = os.Open(filepath.Join(mount+string(filepath.Separator), path))
	return dir, 0, err
}

func pathOfOpen(dir *os.File) string { return dir.Name() }

func endWithParent() *syscall.SysProcAttr { return nil }
