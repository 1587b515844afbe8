package child

import (
	"os"
	"syscall"
)

// dieWithParent gives a process its own process group, so that only its parent gets Ctrl-C and can end it in order. The
// kernel kills the process when its parent is killed.
func dieWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// EndWithParent is dieWithParent for processes that must clean up: they are told to end.
func EndWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}

// AtTerminal is EndWithParent for a process that reads its parent's terminal, and so stays in its group.
func AtTerminal() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} }

// Terminate asks a process to end in order.
func Terminate(p *os.Process) error { return p.Signal(syscall.SIGTERM) }

// Detached gives a process its own session, so that it continues after this process and its terminal are gone.
func Detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
