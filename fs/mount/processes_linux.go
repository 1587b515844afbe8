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

// descriptorScanMax is the number of descriptors beyond which /proc/locks is faster to read than all of them.
const descriptorScanMax = 1000

// HasFlock reports whether a descriptor of a process has an exclusive flock on an inode of the mount. It answers for
// all processes together if process is 0, has very many descriptors, or hides them from the daemon. That is slower,
// because the kernel waits for an RCU grace period before it lists all locks.
func (p ProcessInspector) HasFlock(process uint32, ino uint64) (locked, known bool) {
	sources := []string{"/proc/locks"}
	dir := fmt.Sprintf("/proc/%d/fdinfo/", process)
	descriptors, err := os.ReadDir(dir)
	if err == nil && len(descriptors) > 0 && len(descriptors) <= descriptorScanMax {
		sources = nil
		for _, d := range descriptors {
			sources = append(sources, dir+d.Name())
		}
	}

	known = true
	for _, source := range sources {
		text, err := os.ReadFile(source)
		known = known && (err == nil || errors.Is(err, fs.ErrNotExist)) // the descriptor may have been closed
		if devices := flockedDevices(string(text), ino); len(devices) > 0 {
			drive, _ := TopMountAt(p.Point)
			if drive == nil {
				return false, false
			}
			if slices.Contains(devices, drive.Device) {
				return true, true
			}
		}
	}

	if !known && process != 0 { // some kernels list the descriptors of other users, but do not show them
		return p.HasFlock(0, ino)
	}
	return false, known
}

// flockedDevices returns the devices, as "major:minor", whose inode ino has an exclusive flock in a proc_locks(5) or a
// proc_pid_fdinfo(5). Such a line ends like "1: FLOCK  ADVISORY  WRITE 2001 00:2f:7864554 0 EOF".
func flockedDevices(text string, ino uint64) (devices []string) {
	for line := range strings.Lines(text) {
		_, lock, isHeld := strings.Cut(line, ": FLOCK ") // a waiting request has "->" in between
		if !isHeld {
			continue
		}
		var pid, major, minor int
		var lockedIno uint64
		_, err := fmt.Sscanf(lock, " ADVISORY WRITE %d %x:%x:%d", &pid, &major, &minor, &lockedIno)
		if err == nil && lockedIno == ino {
			devices = append(devices, fmt.Sprintf("%d:%d", major, minor))
		}
	}
	return devices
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
