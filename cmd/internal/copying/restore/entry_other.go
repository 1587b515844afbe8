//go:build !linux

package restore

import (
	"errors"
	"io/fs"
	"os"

	"dfs/fs/acl"
)

// Other systems get the bytes, the permission bits and the time of the last change.

const safeReadFlags = os.O_RDONLY

type dirDescriptor struct{}

func (*dirDescriptor) Close() {}

func (e dirEntry) sysPath() string { return e.path() }

func openPath(path string) (*openDir, error) {
	_, err := os.Stat(path)
	return &openDir{path: path}, err
}

func (e dirEntry) open() (*openDir, error) { return openPath(e.path()) }

func (e dirEntry) mkdirPrivate() (*openDir, error) {
	return &openDir{path: e.path()}, os.Mkdir(e.sysPath(), 0o700)
}

// move renames an entry, and replaces nothing.
func move(from, to dirEntry) error {
	if !isMissing(to.sysPath()) {
		return fs.ErrExist
	}
	return os.Rename(from.sysPath(), to.sysPath())
}

func exchange(a, b dirEntry) error {
	tempEntry := dirEntry{a.parent, a.name + "~"}
	if err := move(a, tempEntry); err != nil {
		return err
	}
	if err := move(b, a); err != nil {
		return errors.Join(err, move(tempEntry, a))
	}
	return move(tempEntry, b)
}

func attributesOf(e dirEntry) (a fileAttrs, err error) {
	a.FileInfo, err = os.Lstat(e.sysPath())
	if err == nil {
		a.atime = a.ModTime()
		a.mtime = a.ModTime()
	}
	return a, err
}

// permsOf knows no readers, because a copy takes its rights from its new folder.
func permsOf(dirEntry) (acl.FilePerms, error) { return acl.FilePerms{}, nil }

func nextData(_ *os.File, from, size int64) (begin, end int64, err error) { return from, size, nil }

func layoutOf(dirEntry) []byte            { return nil }
func setLayout(dirEntry, []byte) error    { return nil }
func makeNode(dirEntry, fileAttrs) error  { return errors.ErrUnsupported }
func chown(dirEntry, fileAttrs) error     { return nil }
func setXattr(dirEntry, xattr) error      { return errors.ErrUnsupported }
func removeXattr(dirEntry, string) error  { return errors.ErrUnsupported }
func chmod(e dirEntry, a fileAttrs) error { return os.Chmod(e.sysPath(), a.Mode().Perm()) }

func setTimes(e dirEntry, a fileAttrs) error {
	if a.Mode()&fs.ModeSymlink != 0 { // Chtimes would follow it
		return nil
	}
	return os.Chtimes(e.sysPath(), a.atime, a.mtime)
}
