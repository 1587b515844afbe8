//go:build !linux

package access

import (
	"errors"
	"io/fs"
	"os"
)

// Do calls fn if a is the account of this process.
func (a *Account) Do(fn func() error) error {
	if a != nil {
		return errors.ErrUnsupported
	}
	return fn()
}

// Owned reports false, because only Linux has logins and links.
func Owned(fs.FileInfo) bool { return false }

// MayWrite fails, because only Linux has logins and links.
func MayWrite(*os.File) error { return errors.ErrUnsupported }
