package mount

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"

	"dfs/net/fault"
)

const mountPointAdvice = "choose another --mount, such as a free drive letter, or --no-mount"

// checkPoint accepts a free drive letter, or a directory that does not exist in a parent that does.
func checkPoint(point string) error {
	const op = "mount point"
	if letter, ok := DriveLetter(point); ok {
		drives, err := windows.GetLogicalDrives()
		if err != nil {
			return fault.WrapKind(op, fault.Other, err)
		}
		if drives&(1<<(letter[0]-'A')) != 0 {
			return fault.New(op, fault.Busy, "%s is in use already", letter)
		}
		return nil
	}

	if !filepath.IsAbs(point) {
		return fault.New(op, fault.Invalid, "%s is neither a drive letter (X:) nor an absolute path", point)
	}
	if _, err := os.Lstat(point); err == nil {
		return fault.New(op, fault.Exist, "%s exists already, and WinFsp must create the directory itself", point)
	}

	parent := filepath.Dir(point)
	switch info, err := os.Stat(parent); {
	case err != nil:
		return fault.New(op, fault.NotExist, "%s does not exist; create it first", parent)
	case !info.IsDir():
		return fault.New(op, fault.NotDir, "%s is not a directory", parent)
	}
	return nil
}

// MakePoint creates the directory that CheckPoint expects: for a directory, its parent.
func MakePoint(point string) error {
	if _, ok := DriveLetter(point); ok {
		return nil
	}
	return os.MkdirAll(filepath.Dir(point), 0o755)
}
