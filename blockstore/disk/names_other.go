//go:build !windows

package disk

import (
	"errors"
	"os"
)

func rename(from, to string) error { return os.Rename(from, to) }

// OpenShared opens a file for reading, and lets others remove it meanwhile.
func OpenShared(path string) (*os.File, error) { return os.Open(path) }

func remove(path string) error { return os.Remove(path) }

func syncDir(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(syncConfirmed(f, func() error { return f.Sync() }), f.Close())
}
