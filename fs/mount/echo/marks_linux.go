package echo

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/meta"
)

// FindWatches implements WatchedMount.Watches for the mount with the device "major:minor". It finds the watches of the
// processes that this one may inspect. It follows no link in /proc, so it sends no request to a mount.
func FindWatches(device string) (map[meta.Ino]bool, time.Duration) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := threadTime()
	inodes := map[meta.Ino]bool{}
	var major, minor uint64
	if _, err := fmt.Sscanf(device, "%d:%d", &major, &minor); err != nil {
		return nil, 0
	}

	processes, _ := os.ReadDir("/proc")
	for _, p := range processes {
		if pid := p.Name(); '0' <= pid[0] && pid[0] <= '9' {
			for _, fd := range inotifyFDs(pid) {
				info, _ := os.ReadFile("/proc/" + pid + "/fdinfo/" + fd) // it may have been closed
				addWatchedInodes(inodes, string(info), major<<20|minor)
			}
		}
	}
	return inodes, threadTime() - began
}

// inotifyFDs returns the inotify descriptors of a process.
func inotifyFDs(pid string) (instances []string) {
	dir, err := os.Open("/proc/" + pid + "/fd")
	if err != nil {
		return nil
	}
	defer dir.Close()
	fds, _ := dir.Readdirnames(-1)
	target := make([]byte, 32)
	for _, fd := range fds {
		if n, err := unix.Readlinkat(int(dir.Fd()), fd, target); err == nil && string(target[:n]) == inotifyLinkTarget {
			instances = append(instances, fd)
		}
	}
	return instances
}

const inotifyLinkTarget = "anon_inode:inotify"

// addWatchedInodes reads a proc_pid_fdinfo(5), whose lines begin like "inotify wd:2 ino:7ef82a sdev:800001 mask:".
func addWatchedInodes(inodes map[meta.Ino]bool, info string, device uint64) {
	deviceField := fmt.Sprintf(" sdev:%x ", device)
	for line := range strings.Lines(info) {
		start, _, found := strings.Cut(line, deviceField)
		_, number, _ := strings.Cut(start, " ino:")
		if !found {
			continue
		}
		if ino, err := strconv.ParseUint(number, 16, 64); err == nil {
			inodes[meta.Ino(ino)] = true
		}
	}
}

func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // every thread has this clock
	return time.Duration(t.Nano())
}
