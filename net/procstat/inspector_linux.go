package procstat

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/net/mountinfo"
)

// HasOpen reports whether a thread has a descriptor of an inode of the mount. That is not known before Linux 5.14, for
// threads that the daemon may not inspect, and for descriptors of mounts that the thread no longer sees.
func (p Inspector) HasOpen(thread uint32, ino uint64) (open, known bool) {
	descriptors, err := os.ReadDir(Path(thread, "fdinfo"))
	known = err == nil && len(descriptors) > 0

	for _, d := range descriptors {
		info, err := ReadFDInfo(thread, d.Name())
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}

		switch info.Field("ino") {
		case "":
			return false, false
		case strconv.FormatUint(ino, 10):
			drive, device := p.device(), deviceOf(thread, info)
			if drive == "" || device == "" {
				known = false
			} else if device == drive {
				return true, true
			}
		}
	}
	return false, known
}

// device returns the device of the mount as "major:minor", or "" if nothing is mounted at Point.
func (p Inspector) device() string {
	table, _ := mountinfo.Read(mountinfo.Self)
	point := filepath.Clean(p.Point)
	if m := mountinfo.Containing(table, point); m.Point == point {
		return m.Device
	}
	return ""
}

// deviceOf returns the device of a thread's descriptor, or "" if the thread no longer sees its mount.
func deviceOf(thread uint32, info Status) string {
	table, _ := mountinfo.Read(Path(thread, "mountinfo"))
	if i := slices.IndexFunc(table, func(m mountinfo.Mount) bool { return m.ID == info.Field("mnt_id") }); i >= 0 {
		return table[i].Device
	}
	return ""
}

// descriptorScanMax is the number of descriptors beyond which /proc/locks is faster to read than all of them.
const descriptorScanMax = 1000

// HasFlock reports whether a descriptor of a process has an exclusive flock on an inode of the mount. It answers for
// all processes together if process is 0, has very many descriptors, or hides them from the daemon. That is slower,
// because the kernel waits for an RCU grace period before it lists all locks.
func (p Inspector) HasFlock(process uint32, ino uint64) (locked, known bool) {
	sources := []string{"/proc/locks"}
	dir := Path(process, "fdinfo/")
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
			drive := p.device()
			if drive == "" {
				return false, false
			}
			if slices.Contains(devices, drive) {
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

// StartTime returns the time of CLOCK_BOOTTIME at which a process began, rounded down, or 0. The kernel does not answer
// while that process is in execve, which may wait for this daemon. So StartTime gives up after a second.
func (Inspector) StartTime(process uint32) time.Duration {
	answer := make(chan time.Duration, 1)
	go func() {
		stat, _ := Read(int(process))
		answer <- time.Duration(stat.StartTicks) * Tick
	}()

	select {
	case at := <-answer:
		return at
	case <-time.After(time.Second):
		return 0
	}
}
