package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// MkdirAllPublic creates the missing directories of a path so that every user can enter them, whatever the umask.
// Existing ones keep their modes. It is for the ways to sockets and mounts, and syncs nothing.
func MkdirAllPublic(path string) error {
	path = filepath.Clean(path)
	parent := filepath.Dir(path)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) || parent == path {
		return os.MkdirAll(path, 0o755) // creates nothing, but fails unless path is a directory
	}
	if err := MkdirAllPublic(parent); err != nil {
		return err
	}

	err := os.Mkdir(path, 0o755)
	if errors.Is(err, fs.ErrExist) { // another process was faster
		return nil
	}
	if err != nil {
		return err
	}

	// The owner of the parent may have put a link in the directory's place. It must not lead out of the parent.
	root, err := os.OpenRoot(parent)
	if err != nil {
		return err
	}
	defer root.Close()
	return root.Chmod(filepath.Base(path), 0o755)
}
