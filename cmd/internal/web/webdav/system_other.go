//go:build !linux

package webdav

import (
	"errors"
	"io/fs"
	"os"
)

const renamesOpenFiles = false

func versionOf(fs.FileInfo) inodeCtimeCacheKey { return inodeCtimeCacheKey{} }

func pathOf(f *os.File) string { return f.Name() }

func renameAt(root *os.Root, _ *os.File, from string, _ *os.File, to string, replace bool) error {
	if _, err := root.Lstat(to); err == nil && !replace {
		return fs.ErrExist
	}
	return root.Rename(from, to)
}

// syncOpen does nothing, because Windows syncs only files that are open for writing.
func syncOpen(*os.File) error { return nil }

func lockExclusive(*os.File) error { return nil }

func spaceOf(*os.File) (available, used uint64, err error) { return 0, 0, errors.ErrUnsupported }

func propertiesOf(*os.File) ([]byte, error) { return nil, nil }

func propertiesAt(*os.File, string) ([]byte, error) { return nil, nil }

func identityOf(*os.File) (string, error) { return "", nil }

func setProperties(*os.File, []byte) error { return errors.ErrUnsupported }
