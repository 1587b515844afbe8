package restore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// openDir is an open directory.
type openDir struct {
	*dirDescriptor
	path string // for people
}

// dirEntry is a name in a directory.
type dirEntry struct {
	parent *openDir
	name   string
}

func (d *openDir) self() dirEntry { return dirEntry{d, "."} }

func (e dirEntry) path() string { return filepath.Join(e.parent.path, e.name) }

// wrapError returns err with the path of e, as people know it, or nil.
func (e dirEntry) wrapError(err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: "restore", Path: e.path(), Err: withoutPath(err)}
}

// withoutPath returns err without the path that the system was given.
func withoutPath(err error) error {
	switch e := err.(type) {
	case *fs.PathError:
		return withoutPath(e.Err)
	case *os.LinkError:
		return e.Err
	}
	return err
}

// names returns the sorted names in d.
func (d *openDir) names() ([]string, error) {
	f, err := os.Open(d.self().sysPath())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	names, err := f.Readdirnames(0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	slices.Sort(names)
	return names, err
}

func (d *openDir) isEmpty() bool {
	names, err := d.names()
	return err == nil && len(names) == 0
}

// removeContents removes everything in d, a directory that no other user can enter. The caller notices if something
// stays.
func (d *openDir) removeContents() {
	names, _ := d.names()
	for _, name := range names {
		e := dirEntry{d, name}
		if info, err := os.Lstat(e.sysPath()); err == nil && info.IsDir() && os.Chmod(e.sysPath(), 0o700) == nil {
			if sub, err := e.open(); err == nil {
				sub.removeContents()
				sub.Close()
			}
		}
		os.Remove(e.sysPath())
	}
}
