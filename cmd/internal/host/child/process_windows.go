package child

import (
	"os"
	"syscall"
)

// dieWithParent gives a process a group of its own. It notices its parent's death by the end of its standard input.
func dieWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}

// EndWithParent is dieWithParent on this system.
func EndWithParent() *syscall.SysProcAttr { return dieWithParent() }

// AtTerminal leaves a process in its parent's group, so that it can read the terminal.
func AtTerminal() *syscall.SysProcAttr { return nil }

// Terminate sends nothing, because the end of standard input is the message.
func Terminate(*os.Process) error { return nil }

// Detached gives a process its own group, so that it continues after this process ends.
func Detached() *syscall.SysProcAttr { return dieWithParent() }
