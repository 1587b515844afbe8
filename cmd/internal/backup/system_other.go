//go:build !linux

package backup

import (
	"path/filepath"
	"syscall"
)

// checkOwner accepts every caller who can open the control socket.
func checkOwner(string) error { return nil }

func sameDisk(a, b string) bool {
	return filepath.VolumeName(a) != "" && filepath.VolumeName(a) == filepath.VolumeName(b)
}

func endWithParent() *syscall.SysProcAttr { return nil }
