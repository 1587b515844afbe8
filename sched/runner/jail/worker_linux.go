package jail

import (
	"errors"
	"os"
	"os/exec"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/landlock-lsm/go-landlock/landlock"
	llsyscall "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// WorkerMissing says why this machine cannot have workers; "" if it can.
func WorkerMissing() string { return "" }

// Worker is a started worker process.
type Worker struct{ process *os.Process }

// StartWorker starts cmd, which must call Confine before it runs a foreign program. It does not receive a Ctrl-C at our
// terminal, and dies with this process.
func StartWorker(cmd *exec.Cmd) (*Worker, error) {
	if err := startChild(cmd); err != nil {
		return nil, err
	}
	_ = unix.Setpriority(unix.PRIO_PGRP, cmd.Process.Pid, taskNice) // for all its threads; ours may be lower
	return &Worker{cmd.Process}, nil
}

// Freeze returns when the worker is frozen or has ended. It waits for freezeTimeout at most.
func (w *Worker) Freeze() error {
	if err := w.process.Signal(unix.SIGSTOP); err != nil {
		return err
	}
	for start := time.Now(); time.Since(start) < freezeTimeout; time.Sleep(50 * time.Microsecond) {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, w.process.Pid, &info, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, nil)
		if info.Signo != 0 || (err != nil && err != unix.EINTR) {
			return nil // ECHILD: it has ended
		}
	}
	return nil
}

// Thaw lets the worker continue.
func (w *Worker) Thaw() error { return w.process.Signal(unix.SIGCONT) }

// CPU returns the CPU time of the worker since its start, and an error after it has ended.
func (w *Worker) CPU() (time.Duration, error) {
	const schedClock = 2 // CPUCLOCK_SCHED: nanoseconds of all threads
	var t unix.Timespec
	err := unix.ClockGettime(int32(^w.process.Pid<<3|schedClock), &t)
	return time.Duration(t.Nano()), err
}

// Close releases the resources of a worker that has ended.
func (w *Worker) Close() {}

// Peak returns the highest memory use of an ended process, in bytes.
func Peak(s *os.ProcessState) int64 {
	if u, ok := s.SysUsage().(*syscall.Rusage); ok {
		return u.Maxrss << 10
	}
	return 0
}

// PeakSelf returns the highest memory use of this process so far, in bytes.
func PeakSelf() int64 {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return u.Maxrss << 10
}

// switchUser makes this process one of another user, for good.
func switchUser(user *Identity) error {
	if user == nil || os.Getuid() != 0 {
		return nil
	}
	groups := []int{int(user.GID)}
	for _, g := range user.Groups {
		groups = append(groups, int(g))
	}
	uid := int(user.UID)
	gid := int(user.GID)
	for _, err := range []error{syscall.Setgroups(groups), syscall.Setresgid(gid, gid, gid),
		syscall.Setresuid(uid, uid, uid)} {
		if err != nil {
			return fault.WrapKind("jail user", fault.Unsupported, err)
		}
	}
	return unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0) // the change of the user has cleared it
}

// Confine isolates this process for good. The process can use the given amount of additional memory, the files in
// binds, and the system calls of an interpreter, and has the rights of the given identity. Landlock and seccomp are
// used as far as the kernel has them, because the interpreters give no access without them either. The limit of memory
// is required.
func Confine(binds []Bind, memory int64, user *Identity, umask *uint32) error {
	if umask != nil {
		unix.Umask(int(*umask))
	}

	currentBytes, err := dataBytes()
	if err != nil {
		return err
	}

	debug.SetMemoryLimit(memory)
	limit := uint64(currentBytes + memory)
	if err := unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: limit, Max: limit}); err != nil {
		return fault.WrapKind("jail memory", fault.Unsupported, err)
	}
	unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{})

	if err := landlock.V6.BestEffort().Restrict(bindRules(binds)...); err != nil {
		return fault.WrapKind("jail landlock", fault.Unsupported, err)
	}
	if err := switchUser(user); err != nil {
		return err
	}

	if err := installFilter(interpreterCalls); err != nil && err != unix.ENOSYS && err != unix.EINVAL {
		return fault.WrapKind("jail seccomp", fault.Unsupported, err)
	}
	return nil
}

func bindRules(binds []Bind) []landlock.Rule {
	var rules []landlock.Rule
	abi := landlockABI()
	for _, b := range binds {
		if b.Writable {
			rules = append(rules, writableDir(b.Host, abi))
		} else {
			rules = append(rules, landlock.RODirs(b.Host))
		}
	}
	return rules
}

// writableDir returns the rule for a directory that a program may change. Landlock before ABI 2 never allows moving
// files between directories. A rule that asks for it there would turn off all others.
func writableDir(dir string, abi int) landlock.FSRule {
	if abi < 2 {
		return landlock.RWDirs(dir)
	}
	return landlock.RWDirs(dir).WithRefer()
}

// landlockABI returns the version of Landlock in this kernel, 0 if it has none.
func landlockABI() int {
	abi, err := llsyscall.LandlockGetABIVersion()
	if err != nil {
		return 0
	}
	return abi
}

// dataBytes returns the memory of this process that RLIMIT_DATA counts.
func dataBytes() (int64, error) {
	self, err := procfs.Self()
	if err != nil {
		return 0, err
	}
	status, err := self.NewStatus()
	if err == nil && status.VmData == 0 {
		err = errors.New("no VmData in /proc/self/status")
	}
	return int64(status.VmData), err
}
