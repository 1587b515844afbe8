// Package mount prepares mount points and cleans them up. It checks a mount point, reads the kernel's table of mounts,
// mounts a FUSE device, and unmounts the mount of a crashed daemon.
//
// It never accesses files inside a mount, because a daemon that uses its own file system waits for itself. All it knows
// of a mount comes from the kernel's table.
package mount

import (
	"errors"
	"path/filepath"

	"dfs/net/fault"
	"dfs/net/mountinfo"
)

// CheckPoint returns nil if a drive can be mounted at point. On Windows, point must be a free drive letter or a
// directory that does not exist yet. Elsewhere it must be the absolute path of a directory without files, on which
// nothing is mounted. Replace handles a point with an IsDead mount. The errors name the next step.
func CheckPoint(point string) error {
	err := checkPoint(point)
	if err == nil || fault.NextStep(err) != "" {
		return err
	}
	return fault.Advise(err, mountPointAdvice)
}

// CheckPointOver is CheckPoint, but accepts files at point if mayHide is set.
func CheckPointOver(point string, mayHide bool) error {
	err := CheckPoint(point)
	if mayHide && errors.Is(err, fault.NotEmpty) {
		return nil
	}
	return err
}

// TopMountAt returns the topmost mount at exactly this path, nil if there is none. On systems without a mount table it
// always returns nil.
func TopMountAt(point string) (*mountinfo.Mount, error) {
	table, err := Table()
	if err != nil {
		return nil, err
	}
	var top *mountinfo.Mount
	for i := range table {
		if table[i].Point == filepath.Clean(point) {
			top = &table[i] // a later line is mounted over an earlier one
		}
	}
	return top, nil
}
