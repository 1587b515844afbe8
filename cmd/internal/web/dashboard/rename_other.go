//go:build !linux && !windows

package dashboard

import (
	"errors"
	"os"
)

// renameNoReplace is not needed: the drive cannot be mounted here.
func renameNoReplace(*os.Root, string, string) error { return errors.ErrUnsupported }
