//go:build !linux

package backup

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// checkOwner accepts every caller who can open the control socket.
func checkOwner(string) error { return nil }

func onSameDisk(a, b string) bool {
	return filepath.VolumeName(a) != "" && filepath.VolumeName(a) == filepath.VolumeName(b)
}

func endWithParent(bool) *syscall.SysProcAttr { return nil }

// pauseProcess lets the process go on, because nothing would end a paused one after a kill of this process.
func pauseProcess(*os.Process) (resume func()) { return func() {} }

func linkedInode(fs.FileInfo) uint64 { return 0 }

func changeTime(info fs.FileInfo) time.Time { return info.ModTime() }

// Only Linux saves and restores the attributes of the top directory.

func attributesOf(*os.File) (*dirAttributes, error) { return nil, nil }
func closeToOthers(*os.File) error                  { return nil }
func isClosedToOthers(fs.FileInfo) bool             { return true }
func (*dirAttributes) applyTo(*os.File) error       { return nil }
