package echo

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/meta"
	"dfs/net/procstat"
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

	pids, _ := procstat.PIDs()
	for _, pid := range pids {
		for fd, target := range procstat.Descriptors(pid) {
			if target == "anon_inode:inotify" {
				info, _ := procstat.ReadFDInfo(pid, fd) // it may have been closed
				addWatchedInodes(inodes, string(info), major<<20|minor)
			}
		}
	}
	return inodes, threadTime() - began
}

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
