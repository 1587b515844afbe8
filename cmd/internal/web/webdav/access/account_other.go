//go:build !linux

package access

import (
	"errors"
	"io/fs"
	"os"
)

// Do calls fn if a is the account of this process.
func (a *UnixAccount) Do(fn func() error) error {
	if a != nil {
		return errors.ErrUnsupported
	}
	return fn()
}

// IsOwnFile reports false, because only Linux has logins and links.
func IsOwnFile(fs.FileInfo) bool { return false }

// CheckWritable fails, because only Linux has logins and links.
func CheckWritable(*os.File) error { return errors.ErrUnsupported }
