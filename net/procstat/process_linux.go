package procstat

import (
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// IsOurs reports whether /proc belongs to the PID namespace of this process. Otherwise the PIDs in the kernel's
// requests name other processes there.
var IsOurs = sync.OnceValue(func() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
})

var ownUser = sync.OnceValue(func() string { return strconv.Itoa(os.Getuid()) })

// Describe returns the process of a thread, or the zero Process if it has ended or cannot be seen. It reads
// proc_pid_status(5), because a read of stat blocks during an execve, which may wait for this daemon.
func Describe(thread uint32) Process {
	if !IsOurs() {
		return Process{}
	}

	status := ReadStatus(int(thread))
	realUser, _, _ := strings.Cut(status.Field("Uid"), "\t")
	return Process{
		Name:      strings.Clone(status.Field("Name")), // or it would keep the whole text in memory
		ID:        status.ID("Tgid"),
		Parent:    status.ID("PPid"),
		IsTrusted: realUser == "0" || realUser == ownUser(),
	}
}

// HasEnded reports whether a process has certainly ended, even if its parent has not waited for it yet.
func HasEnded(pid uint32) bool {
	fd, err := unix.PidfdOpen(int(pid), 0)
	if err != nil { // also before Linux 5.3
		return unix.Kill(int(pid), 0) == unix.ESRCH
	}
	defer unix.Close(fd)

	ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	return ready > 0
}
