//go:build !linux

package restore

import (
	"errors"
	"io/fs"
	"os"

	"dfs/fs/acl"
)

// Other systems get the bytes, the permission bits and the time of the last change.

const readOnlyThis = os.O_RDONLY

type handle struct{}

func (*handle) Close() {}

func (e entry) at() string { return e.path() }

func openPath(path string) (*dir, error) {
	_, err := os.Stat(path)
	return &dir{path: path}, err
}

func (e entry) open() (*dir, error) { return openPath(e.path()) }

func (e entry) makePrivate() (*dir, error) { return &dir{path: e.path()}, os.Mkdir(e.at(), 0o700) }

// move renames an entry, and replaces nothing.
func move(from, to entry) error {
	if !missing(to.at()) {
		return fs.ErrExist
	}
	return os.Rename(from.at(), to.at())
}

func exchange(a, b entry) error {
	between := entry{a.in, a.name + "~"}
	if err := move(a, between); err != nil {
		return err
	}
	if err := move(b, a); err != nil {
		return errors.Join(err, move(between, a))
	}
	return move(between, b)
}

func attributesOf(e entry) (a attributes, err error) {
	a.FileInfo, err = os.Lstat(e.at())
	if err == nil {
		a.atime = a.ModTime()
		a.mtime = a.ModTime()
	}
	return a, err
}

// accessOf knows no readers, because a copy takes its rights from its new folder.
func accessOf(entry) (acl.FilePerms, error) { return acl.FilePerms{}, nil }

func nextData(_ *os.File, from, size int64) (begin, end int64, err error) { return from, size, nil }

func layoutOf(entry) []byte             { return nil }
func setLayout(entry, []byte) error     { return nil }
func makeNode(entry, attributes) error  { return errors.ErrUnsupported }
func chown(entry, attributes) error     { return nil }
func setXattr(entry, xattr) error       { return errors.ErrUnsupported }
func removeXattr(entry, string) error   { return errors.ErrUnsupported }
func chmod(e entry, a attributes) error { return os.Chmod(e.at(), a.Mode().Perm()) }

func setTimes(e entry, a attributes) error {
	if a.Mode()&fs.ModeSymlink != 0 { // Chtimes would follow it
		return nil
	}
	return os.Chtimes(e.at(), a.atime, a.mtime)
}
