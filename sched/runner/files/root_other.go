//go:build !linux

package files

import (
	"io/fs"
	"os"
	"path/filepath"
)

// openRoot opens dir. It returns an error if the path contains a symbolic link, but misses one that appears at this
// very moment.
func openRoot(dir string) (*os.Root, error) {
	if resolved, err := filepath.EvalSymlinks(dir); err != nil || resolved != filepath.Clean(dir) {
		return nil, &os.PathError{Op: "open", Path: dir, Err: fs.ErrNotExist}
	}
	return os.OpenRoot(dir)
}
