package disk

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"dfs/net/fault"
)

// TempSuffix and some random letters follow the name of a file while Replace writes it.
const TempSuffix = ".tmp"

// Replace creates or replaces a small file that only its owner may access. An error or a power cut leaves the old file
// or the new one. When it returns nil, the new one is durable.
func Replace(dir, name string, data []byte) error { return ReplaceWithMode(dir, name, data, 0o600) }

// ReplaceWithMode is Replace for a file with other permissions.
func ReplaceWithMode(dir, name string, data []byte, mode fs.FileMode) (err error) {
	path := filepath.Join(dir, name)
	defer func() { err = fault.WrapKind("save "+path, fault.Other, err) }()
	tmpPath := path + TempSuffix + rand.Text()[:10] // several processes may replace one file
	f, err := OpenFile(tmpPath, os.O_WRONLY|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	_ = f.(file).Chmod(mode) // some file systems have no modes
	if err = errors.Join(f.WriteAll(0, data), f.Sync(), f.Close()); err == nil {
		err = Rename(tmpPath, path)
	}
	if err != nil {
		_ = Remove(tmpPath)
		return err
	}
	return Dir(filepath.Dir(path)).Sync()
}
