//go:build !linux && !windows

package child

import (
	"os"
	"syscall"
)

// dieWithParent gives a process a group of its own. It notices its parent's death by the end of its standard input.
func dieWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// EndWithParent is dieWithParent on this system.
func EndWithParent() *syscall.SysProcAttr { return dieWithParent() }

// AtTerminal leaves a process in its parent's group, so that it can read the terminal.
func AtTerminal() *syscall.SysProcAttr { return nil }

// Terminate asks a process to end in order.
func Terminate(p *os.Process) error { return p.Signal(syscall.SIGTERM) }

// Detached gives a process its own session, so that it continues after this process and its terminal are gone.
func Detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
