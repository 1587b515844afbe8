package jobcmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// A queue is a file in Job.StateDir. The step that has locked it is first in the queue.

// flockProgram waits for a lock with a tenth of the memory that this binary needs.
const flockProgram = "/usr/bin/flock"

// awaitTurn calls onWait, and returns the file of a queue when this step is first in it. Behind other steps, the
// process becomes flockProgram if it can. That program then runs srun again, which finds the file with inheritedTurn.
func (j Job) awaitTurn(name string, onWait func()) (*os.File, error) {
	queue, err := j.openFile(name, 0)
	if err != nil {
		return nil, err
	}
	if unix.Flock(int(queue.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
		catchSignals()
		onWait()
		return queue, nil
	}
	queue.Close()

	// Signals are not caught yet, because exec could lose one.
	onWait()
	if canExecFlock() {
		args := append([]string{flockProgram, "--no-fork", queue.Name()}, os.Args...)
		_ = syscall.Exec(flockProgram, args, os.Environ()) // after a failure, this process waits itself
	}
	return j.lockFile(name)
}

// canExecFlock reports whether flockProgram exists and has --no-fork, which that of BusyBox lacks.
func canExecFlock() bool { return exec.Command(flockProgram, "--no-fork", "--version").Run() == nil }

// inheritedTurn returns the file of a queue if flockProgram has locked it for this process, and otherwise nil. That
// program has got the lowest free descriptor, so all lower ones are open.
func (j Job) inheritedTurn(name string) *os.File {
	var queue, open unix.Stat_t
	if unix.Stat(filepath.Join(j.StateDir, name), &queue) != nil {
		return nil
	}

	for fd := 0; unix.Fstat(fd, &open) == nil; fd++ {
		if open.Dev == queue.Dev && open.Ino == queue.Ino {
			return os.NewFile(uintptr(fd), name)
		}
	}
	return nil
}
