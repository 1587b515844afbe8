package mount

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/net/mountinfo"
	"dfs/net/procstat"
)

// HasOpen reports whether a thread has a descriptor of an inode of the mount. That is not known before Linux 5.14, for
// threads that the daemon may not inspect, and for descriptors of mounts that the thread no longer sees.
func (p ProcessInspector) HasOpen(thread uint32, ino uint64) (open, known bool) {
	dir := fmt.Sprintf("/proc/%d/", thread)
	descriptors, err := os.ReadDir(dir + "fdinfo")
	known = err == nil && len(descriptors) > 0

	for _, d := range descriptors {
		text, err := os.ReadFile(dir + "fdinfo/" + d.Name())
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}

		switch infoField(text, "ino") {
		case "":
			return false, false
		case strconv.FormatUint(ino, 10):
			drive, _ := TopMountAt(p.Point)
			table, _ := mountinfo.Read(dir + "mountinfo")
			i := slices.IndexFunc(table, func(m mountinfo.Mount) bool { return m.ID == infoField(text, "mnt_id") })
			if drive == nil || i < 0 {
				known = false
			} else if table[i].Device == drive.Device {
				return true, true
			}
		}
	}
	return false, known
}

// infoField returns a value of a proc_pid_fdinfo(5), or "".
func infoField(text []byte, name string) string {
	_, rest, _ := strings.Cut(string(text), "\n"+name+":\t")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// StartTime returns the time of CLOCK_BOOTTIME at which a process began, rounded down, or 0. The kernel does not answer
// while that process is in execve, which may wait for this daemon. So StartTime gives up after a second.
func (ProcessInspector) StartTime(process uint32) time.Duration {
	answer := make(chan time.Duration, 1)
	go func() { answer <- readStartTime(process) }()
	select {
	case at := <-answer:
		return at
	case <-time.After(time.Second):
		return 0
	}
}

func readStartTime(process uint32) time.Duration {
	stat, err := procstat.Read(int(process))
	if err != nil {
		return 0
	}
	return time.Duration(stat.StartTicks) * procstat.Tick
}
