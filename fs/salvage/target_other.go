//go:build !linux

package salvage

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"dfs/fs/meta"
)

func free(string) (int64, error)        { return 0, errors.ErrUnsupported }
func makeNode(string, meta.Inode) error { return errors.ErrUnsupported }

func reachedBySyncAll(string) bool { return false }

// syncAll does nothing, because only Linux can sync a whole file system.
func syncAll(*os.File) error { return nil }

func (object) chown(_, _ uint32) error { return errors.ErrUnsupported }
func (object) setXattr(xattr) error    { return errors.ErrUnsupported }

func (o object) setTimes(a attributes) error {
	if a.Type == meta.Symlink { // Chtimes would follow it
		return errors.ErrUnsupported
	}
	return errors.Unwrap(os.Chtimes(o.path, time.Unix(0, int64(a.Atime)), time.Unix(0, int64(a.Mtime))))
}

func (o object) chmod(mode uint32) error {
	return errors.Unwrap(os.Chmod(o.path, fs.FileMode(mode).Perm()))
}
