package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// OpenFile is os.OpenFile without O_APPEND. Only its owner may access a new file.
func OpenFile(path string, flags int) (File, error) {
	var f *os.File
	err := Syscall{Op: OpOpen, Path: path, Flags: flags}.do(func() (err error) {
		f, err = os.OpenFile(path, flags, 0o600)
		return err
	})
	if err != nil {
		return nil, err
	}
	opened, err := newFile(f)
	if err != nil {
		return nil, err
	}
	return opened, nil
}

// Mkdir creates a private directory unless the name exists, and makes the name durable.
func Mkdir(path string) error {
	path = filepath.Clean(path)
	err := Syscall{Op: OpMkdir, Path: path}.do(func() error { return os.Mkdir(path, 0o700) })
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := Dir(filepath.Dir(path)).Sync(); !errors.Is(err, fs.ErrPermission) { // a sync needs the right to read
		return err
	}
	return nil
}

// MkdirAll calls Mkdir for the missing directories of a path.
func MkdirAll(path string) error {
	parent := filepath.Dir(filepath.Clean(path))
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) || parent == path || path == "" {
		return os.MkdirAll(path, 0o700) // creates nothing, but fails unless path is a directory
	}
	if err := MkdirAll(parent); err != nil {
		return err
	}
	return Mkdir(path)
}

// Rename is os.Rename. On Windows it waits a moment for other programs to close the files.
func Rename(from, to string) error {
	return Syscall{Op: OpRename, Path: from, To: to}.do(func() error { return rename(from, to) })
}

// Remove is os.Remove, and waits like Rename. A power cut may bring the name back.
func Remove(path string) error {
	return Syscall{Op: OpRemove, Path: path}.do(func() error { return remove(path) })
}

// RemoveAll is os.RemoveAll. A power cut may bring back any part of the tree.
func RemoveAll(path string) error {
	return Syscall{Op: OpRemove, Path: path}.do(func() error { return os.RemoveAll(path) })
}

// RemoveSynced removes a file for good. A missing file is no error.
func RemoveSynced(path string) error {
	switch err := Remove(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return Dir(filepath.Dir(path)).Sync()
}
