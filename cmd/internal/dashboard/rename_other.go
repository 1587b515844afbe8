//go:build !linux && !windows

package dashboard

import (
	"errors"
	"os"
)

// renameAnew is not needed: the drive cannot be mounted here.
func renameAnew(*os.Root, string, string) error { return errors.ErrUnsupported }
