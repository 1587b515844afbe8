//go:build !linux

package backup

import (
	"os"
	"path/filepath"
	"syscall"
)

// checkOwner accepts every caller who can open the control socket.
func checkOwner(string) error { return nil }

func sameDisk(a, b string) bool {
	return filepath.VolumeName(a) != "" && filepath.VolumeName(a) == filepath.VolumeName(b)
}

func endWithParent() *syscall.SysProcAttr { return nil }

// Only Linux saves and restores the attributes of the top directory.

func attributesOf(*os.File) (*attributes, error) { return nil, nil }
func closeToOthers(*os.File) error               { return nil }
func (*attributes) put(*os.File) error           { return nil }
