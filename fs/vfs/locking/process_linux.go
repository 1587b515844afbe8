package locking

import "golang.org/x/sys/unix"

// processEnded reports whether a process has certainly ended, even if its parent has not waited for it yet.
func processEnded(pid int) bool {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil { // also before Linux 5.3
		return unix.Kill(pid, 0) == unix.ESRCH
	}
	defer unix.Close(fd)
	ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	return ready > 0
}
