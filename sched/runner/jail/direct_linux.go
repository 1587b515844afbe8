package jail

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A direct program (Spec.Direct) is an ordinary process of its user. It starts as in a bare sandbox, but gets neither
// Landlock nor a filter. Its first process keeps the runner's user and stays outside the control group. So that process
// is never frozen, and can kill the group when the runner's socket closes.

// forkIntoGroup starts the program's process in g. The first process continues at the jumps of the returned steps.
func (s *syscallScript) forkIntoGroup(g *controlGroup) (forks []syscallStepHandle) {
	s.describe("start a process in its control group")
	join := func(file string) {
		s.call(unix.SYS_WRITE, s.call(unix.SYS_OPENAT, cwd, file, unix.O_WRONLY|unix.O_CLOEXEC).result(), "0", 1)
	}
	if g.unifiedDir == "" {
		forks = append(forks, s.call(unix.SYS_CLONE, int(unix.SIGCHLD)))
	} else {
		s.call(unix.SYS_OPENAT, cwd, g.unifiedDir+"/cgroup.kill", unix.O_WRONLY|unix.O_CLOEXEC).tolerate().
			storeResultIn(s.groupKillFD) // since Linux 5.14

		const flagsField, exitSignalField, cgroupField = 0, 4, 10 // of struct clone_args
		fields := [11]uint64{flagsField: unix.CLONE_INTO_CGROUP, exitSignalField: uint64(unix.SIGCHLD)}
		args := s.putBytes(bytesOf(fields))
		s.call(unix.SYS_OPENAT, cwd, g.unifiedDir, unix.O_PATH|unix.O_CLOEXEC).
			storeResultIn(syscallResultSlot(args + 8*cgroupField))
		fastFork := s.call(unix.SYS_CLONE3, args, int(unsafe.Sizeof(fields))).tolerate()
		skipSlowFork := s.call(unix.SYS_GETPID)

		fastFork.onFailureJumpHere()
		forks = append(forks, fastFork, s.call(unix.SYS_CLONE, int(unix.SIGCHLD)))
		join(g.unifiedDir + "/cgroup.procs")
		skipSlowFork.onSuccessJumpHere()
	}

	for _, dir := range g.dirs() {
		if dir != g.unifiedDir {
			join(dir + "/tasks")
		}
	}
	return forks
}

// leaveRoot makes the program's process one of user, for good.
func (s *syscallScript) leaveRoot(user Identity) {
	// A process may use all keys of its session's keyring, whoever owns them. Containers may refuse keyctl.
	s.describe("leave the keyring of dfs")
	s.call(unix.SYS_KEYCTL, unix.KEYCTL_JOIN_SESSION_KEYRING, 0).tolerate(unix.ENOSYS, unix.EPERM)

	s.describe("become the task's user")
	s.setUser(user)
	s.setCapabilities(0)
	s.call(unix.SYS_KEYCTL, unix.KEYCTL_LINK, unix.KEY_SPEC_USER_KEYRING, unix.KEY_SPEC_SESSION_KEYRING).tolerate()
}

// CanLimit reports whether this process can create control groups with limits.
func CanLimit() bool { return ownHierarchy().canLimit() }

// GroupDirs returns the directories that a control group with this name has on this machine.
func GroupDirs(name string) (dirs []string) {
	h := ownHierarchy()
	for _, parent := range []string{h.unifiedDir, h.memoryDir, h.pidsDir} {
		if parent != "" {
			dirs = append(dirs, filepath.Join(parent, name))
		}
	}
	return dirs
}

// RemoveGroups kills all processes in some results of GroupDirs, and removes these directories. It returns false if
// processes remain after timeout.
func RemoveGroups(dirs []string, timeout time.Duration) bool {
	dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool {
		return !strings.HasPrefix(filepath.Base(dir), groupPrefix)
	})

	if !emptyGroups(dirs, timeout) {
		return false
	}
	removeGroupDirs(dirs)
	return true
}

// emptyGroups kills the processes of control groups until none is left. It returns false after timeout.
func emptyGroups(dirs []string, timeout time.Duration) bool {
	start := time.Now()
	for pause := 50 * time.Microsecond; killMembers(dirs); pause = min(2*pause, time.Second/10) {
		if time.Since(start) > timeout {
			return false
		}
		time.Sleep(pause)
	}
	return true
}

// killMembers sends KILL to the processes of control groups, also to frozen ones. It reports whether there may be any.
func killMembers(dirs []string) (found bool) {
	for _, dir := range dirs {
		pids, err := groupMembers(dir)
		if errors.Is(err, fs.ErrNotExist) ||
			(err == nil && len(pids) == 0 && readNumber(dir+"/cgroup.events", "populated") == 0) {
			continue
		}

		found = true
		if writeSetting(dir+"/cgroup.kill", "1") != nil {
			killListed(dir, pids)
		}
	}
	return found
}

// killListed kills those of pids that are still in a group. It holds each process before it looks again, so that it
// cannot hit one that has inherited the number.
func killListed(dir string, pids []int) {
	const heldMax = 256
	for chunk := range slices.Chunk(pids, heldMax) {
		held := map[int]*os.Process{}
		for _, pid := range chunk {
			held[pid], _ = os.FindProcess(pid) // always succeeds on Linux
		}

		members, _ := groupMembers(dir)
		for pid, process := range held {
			if slices.Contains(members, pid) {
				_ = process.Kill() // it may have ended
			}
			process.Release()
		}
	}
}

// groupMembers returns the processes of a group that this process can see.
func groupMembers(dir string) (pids []int, err error) {
	text, err := os.ReadFile(dir + "/cgroup.procs")
	for field := range strings.FieldsSeq(string(text)) {
		if pid, _ := strconv.Atoi(field); pid > 0 {
			pids = append(pids, pid)
		}
	}
	return pids, err
}

// WithFileRights calls do with the rights of user to files, or as it is if user is nil. Goroutines that do starts have
// the rights of this process. After an error, do was not called.
func WithFileRights(user *Identity, do func()) error {
	if user == nil {
		do()
		return nil
	}

	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() { // the main thread cannot end, so keep it busy while another one works
			defer runtime.UnlockOSThread()
			result <- WithFileRights(user, do)
			return
		}

		err := setFileRights(user) // the thread stays locked, and so ends with this goroutine
		if err == nil {
			do()
		}
		result <- err
	}()
	return <-result
}

// setFileRights changes only the calling thread.
func setFileRights(user *Identity) error {
	_, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(user.Groups)),
		uintptr(unsafe.Pointer(unsafe.SliceData(user.Groups))), 0)
	if errno != 0 {
		return os.NewSyscallError("setgroups", errno)
	}

	// These calls report no errors, but return the previous value.
	for call, id := range map[uintptr]uint32{unix.SYS_SETFSGID: user.GID, unix.SYS_SETFSUID: user.UID} {
		unix.RawSyscall(call, uintptr(id), 0, 0)
		if current, _, _ := unix.RawSyscall(call, uintptr(id), 0, 0); uint32(current) != id {
			return os.NewSyscallError("setfsuid", unix.EPERM)
		}
	}
	return nil
}
