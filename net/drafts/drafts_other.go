//go:build !linux

package drafts

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// inheritOpenFlags opens a file for Inherit, even if it has become a pipe.
const inheritOpenFlags = os.O_RDONLY | syscall.O_NONBLOCK

// CheckRoom leaves it to the writes to report a lack of room.
func CheckRoom(*os.File, int64) error { return nil }

// Inherit gives a new file the mode of the one that it replaces.
func Inherit(f, _ *os.File, info fs.FileInfo) error { return f.Chmod(info.Mode().Perm()) }

// CreateUnnamed returns errors.ErrUnsupported.
func CreateUnnamed(*os.File, fs.FileMode) (*os.File, error) { return nil, errors.ErrUnsupported }

// Link returns errors.ErrUnsupported.
func Link(_, _ *os.File, _ string) error { return errors.ErrUnsupported }

func mayHaveDefaultACL(*os.File) bool { return false }

func sameOwner(_, _ fs.FileInfo) bool { return true }

func syncDir(dir *os.File) error {
	_ = dir.Sync() // Windows refuses it
	return nil
}

func setUnnamedMtime(*os.File, time.Time) error { return errors.ErrUnsupported }
