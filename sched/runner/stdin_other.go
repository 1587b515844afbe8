//go:build !linux

package runner

import (
	"errors"
	"os"
)

func openWatchedInput() (*os.File, error) { return nil, errors.ErrUnsupported }

func wasAccessed(*os.File) (bool, error) { return false, errors.ErrUnsupported }
