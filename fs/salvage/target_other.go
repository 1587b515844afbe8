//go:build !linux

package salvage

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"dfs/fs/meta"
)

func freeBytes(string) (int64, error)   { return 0, errors.ErrUnsupported }
func makeNode(string, meta.Inode) error { return errors.ErrUnsupported }

func reachedBySyncAll(string) bool { return false }

// syncAll does nothing, because only Linux can sync a whole file system.
func syncAll(*os.File) error { return nil }

func (attrTarget) chown(_, _ uint32) error { return errors.ErrUnsupported }
func (attrTarget) setXattr(xattr) error    { return errors.ErrUnsupported }

func (t attrTarget) setTimes(a fileAttributes) error {
	if a.Type == meta.Symlink { // Chtimes would follow it
		return errors.ErrUnsupported
	}
	return errors.Unwrap(os.Chtimes(t.path, time.Unix(0, int64(a.Atime)), time.Unix(0, int64(a.Mtime))))
}

func (t attrTarget) chmod(mode uint32) error {
	return errors.Unwrap(os.Chmod(t.path, fs.FileMode(mode).Perm()))
}
