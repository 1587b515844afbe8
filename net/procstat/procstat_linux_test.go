package procstat

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestKilledChildIsAZombieWithItsSignal(t *testing.T) {
	child := exec.Command("sleep", "600")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()

	pid := child.Process.Pid
	alive, aliveErr := Read(pid)
	if err := child.Process.Kill(); err != nil {
		t.Fatal(err)
	}

	self, err := Read(os.Getpid())
	if err != nil || aliveErr != nil || alive.HasEnded() || alive.StartTicks < self.StartTicks {
		t.Errorf("the child is %+v, %v; its parent %+v, %v", alive, aliveErr, self, err)
	}

	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
	}

	killed, err := Read(pid)
	signal := syscall.WaitStatus(killed.ExitCode).Signal()
	if err != nil || !killed.HasEnded() || killed.StartTicks != alive.StartTicks || signal != syscall.SIGKILL {
		t.Errorf("the killed child is %+v, %v", killed, err)
	}
}
