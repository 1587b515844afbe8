package pidlock

import (
	"os/exec"
	"syscall"
	"testing"
)

func TestProcessInAContainerIsKnownByItsOwnPID(t *testing.T) {
	child := exec.Command("sleep", "600")
	child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID}
	if err := child.Start(); err != nil {
		t.Skipf("no namespaces: %v", err)
	}
	defer child.Wait()
	defer child.Process.Kill()

	local := child.Process.Pid
	if !hasOwnPID(local, 1) {
		t.Error("the first process of a namespace lacks the id 1")
	}
	if hasOwnPID(local, local) {
		t.Error("its outer id is taken for its own")
	}
}
