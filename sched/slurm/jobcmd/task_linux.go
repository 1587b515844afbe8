package jobcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// killWait is the time between SIGTERM and SIGKILL at a step's time limit. It is Slurm's default.
const killWait = 30 * time.Second

// task is the program of a step. Its process group does not outlive srun, so it never uses CPUs that count as free.
type task struct{ pid int }

// startTask starts a command. Of two values of a variable in env, the later counts. The error is a bare unix.Errno if
// the command cannot be executed.
func startTask(command, env []string, files [3]*os.File) (task, error) {
	env, searchPath := dedupeVariables(env)

	// A background group cannot read its session's terminal, but a process of another session can.
	_, notTerminal := unix.IoctlGetTermios(int(files[0].Fd()), unix.TCGETS)
	pid, err := syscall.ForkExec(findProgram(command[0], searchPath), command, &syscall.ProcAttr{
		Env:   env,
		Files: []uintptr{files[0].Fd(), files[1].Fd(), files[2].Fd()},
		Sys:   &syscall.SysProcAttr{Setpgid: notTerminal != nil, Setsid: notTerminal == nil, Pdeathsig: unix.SIGKILL},
	})
	if err != nil {
		return task{}, err
	}

	_ = killGroupAtExit(pid) // without it, a SIGKILL for srun still reaches the first process of the task
	return task{pid}, nil
}

// killGroupAtExit makes the kernel kill a process group when this process ends, even by SIGKILL. When one end of a pipe
// closes, the kernel signals the owner of the other end. Both ends are prepared, because either may close first.
func killGroupAtExit(group int) error {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return err
	}

	for _, fd := range pipe {
		for _, setting := range [][2]int{
			{unix.F_SETOWN, -group},
			{unix.F_SETSIG, int(unix.SIGKILL)},
			{unix.F_SETFL, unix.O_ASYNC},
		} {
			if _, err := unix.FcntlInt(uintptr(fd), setting[0], setting[1]); err != nil {
				return fmt.Errorf("fcntl: %w", err)
			}
		}
	}
	return nil
}

// dedupeVariables returns env with the last value of each variable, and the value of PATH.
func dedupeVariables(env []string) (unique []string, searchPath string) {
	searchPath = "/usr/local/bin:/usr/bin:/bin"
	indexOf := map[string]int{}
	for _, v := range env {
		name, value, _ := strings.Cut(v, "=")
		if name == "PATH" {
			searchPath = value
		}

		if i, ok := indexOf[name]; ok {
			unique[i] = v
		} else {
			indexOf[name] = len(unique)
			unique = append(unique, v)
		}
	}
	return unique, searchPath
}

// findProgram returns the file of a command. Like Slurm, it looks in the working directory after searchPath.
func findProgram(name, searchPath string) string {
	if strings.Contains(name, "/") {
		return name
	}
	for _, dir := range filepath.SplitList(searchPath) {
		file := filepath.Join(dir, name)
		if info, err := os.Stat(file); err == nil && !info.IsDir() && unix.Access(file, unix.X_OK) == nil {
			return file
		}
	}
	return name
}

// wait passes signals to the task until it ends, and then kills the rest of its group. It returns the task's exit code,
// or 128 plus the signal that has ended it. A limit of 0 means none.
func (t task) wait(signals <-chan os.Signal, limit time.Duration) int {
	ended := make(chan unix.WaitStatus)
	go func() {
		var status unix.WaitStatus
		for err := error(unix.EINTR); err == unix.EINTR; {
			_, err = unix.Wait4(t.pid, &status, 0, nil)
		}
		ended <- status
	}()

	// A ticker drops the ticks that it misses, so the time in which the job is frozen does not count.
	var ticks <-chan time.Time
	if limit > 0 {
		ticks = time.Tick(time.Second)
	}

	for elapsed := time.Duration(0); ; {
		select {
		case s := <-signals:
			t.signal(s.(unix.Signal))
		case <-ticks:
			elapsed += time.Second
			if elapsed == limit {
				warn("the step has reached its time limit of %v", limit)
				t.signal(unix.SIGTERM)
			} else if elapsed == limit+killWait {
				t.signal(unix.SIGKILL)
			}
		case status := <-ended:
			t.signal(unix.SIGKILL)
			if !status.Signaled() {
				return status.ExitStatus()
			}
			if status.Signal() != unix.SIGPIPE {
				warn("the step has ended with a signal: %v", status.Signal())
			}
			return 128 + int(status.Signal())
		}
	}
}

func (t task) signal(s unix.Signal) {
	_ = unix.Kill(-t.pid, s) // fails if the group is empty
}
