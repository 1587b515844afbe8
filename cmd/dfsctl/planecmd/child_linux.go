package planecmd

import (
	"os/exec"
	"syscall"
)

// killWithParent makes the command end when dfsctl ends, even if dfsctl is killed. The command must not go on, because
// the permit or message that dfsctl held for it is given back at that moment.
func killWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
