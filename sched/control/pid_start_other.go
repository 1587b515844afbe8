//go:build !linux

package control

import (
	"os"
	"runtime"
	"syscall"
)

// processStartStamp returns "there" for a living process, and otherwise "gone". On this system it cannot tell a later
// process with the same pid.
func processStartStamp(pid int) string {
	p, err := os.FindProcess(pid)
	if err != nil {
		return "gone"
	}
	defer p.Release()
	if runtime.GOOS != "windows" && p.Signal(syscall.Signal(0)) != nil {
		return "gone"
	}
	return "there"
}
