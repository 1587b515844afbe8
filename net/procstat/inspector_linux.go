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
	"sync"
	"time"

	"golang.org/x/sys/unix"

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
// all processes together if process has ended, has very many descriptors, or hides them. That is slower,
// because the kernel waits for an RCU grace period before it lists all locks.
func (p Inspector) HasFlock(process uint32, ino uint64) bool {
	descriptors, err := os.ReadDir(Path(process, "fdinfo"))
	isReadable := err == nil && len(descriptors) > 0 && len(descriptors) <= descriptorScanMax

	for i := 0; isReadable && i < len(descriptors); i++ {
		info, err := ReadFDInfo(process, descriptors[i].Name())
		if devices := flockedDevices(string(info), ino); len(devices) > 0 && slices.Contains(devices, p.device()) {
			return true
		}
		// The descriptor may have been closed. Some kernels list those of other users, but do not show them.
		isReadable = err == nil || errors.Is(err, fs.ErrNotExist)
	}
	if isReadable {
		return false
	}

	locked, _ := p.searchLockTable(ino)
	return locked
}

// searchLockTable reports whether /proc/locks lists an exclusive flock on an inode of the mount.
func (p Inspector) searchLockTable(ino uint64) (locked, known bool) {
	table, err := os.ReadFile("/proc/locks")
	devices := flockedDevices(string(table), ino)
	if len(devices) == 0 {
		return false, err == nil
	}
	drive := p.device()
	return slices.Contains(devices, drive), drive != "" && err == nil
}

// inInitialNamespace reports whether /proc is that of the initial PID namespace. In any other, /proc/locks omits a lock
// once the process that took it has ended, as flock(1) does at once in `flock 9`.
var inInitialNamespace = sync.OnceValue(func() bool {
	namespace, _ := os.Readlink("/proc/self/ns/pid")
	return namespace == "pid:[4026531836]" // PROC_PID_INIT_INO
})

// ProvesUnlocked reports whether /proc proves that no process has an exclusive flock on an inode of the mount.
//
// Outside the initial PID namespace, that takes a descriptor of each open file description of the inode. openCount must
// return their number, including those that have been closed during this call.
func (p Inspector) ProvesUnlocked(ino uint64, openCount func() int) bool {
	locked, known := p.searchLockTable(ino)
	switch {
	case locked:
		return false
	case known && inInitialNamespace():
		// The table is read in pieces, and a line is skipped if an earlier lock ends in between. So read it again.
		locked, known = p.searchLockTable(ino)
		return known && !locked
	}

	unlocked := p.countUnlocked(ino)
	return unlocked > 0 && unlocked >= openCount()
}

// countUnlocked returns the number of open file descriptions of an inode that visible processes have, or 0 if any has
// an exclusive flock. It finds none before Linux 5.14.
func (p Inspector) countUnlocked(ino uint64) int {
	var distinct []descriptor
	drive := p.device()
	pids, _ := PIDs()
	for _, pid := range pids {
		for fd, target := range Descriptors(pid) {
			if !strings.HasPrefix(target, "/") { // a socket or a pipe
				continue
			}

			info, _ := ReadFDInfo(pid, fd)
			if slices.Contains(flockedDevices(string(info), ino), drive) {
				return 0
			}

			flags, _ := strconv.ParseUint(info.Field("flags"), 8, 64)
			isOpen := info.Field("ino") == strconv.FormatUint(ino, 10) && flags&unix.O_PATH == 0
			if !isOpen || drive == "" || deviceOf(pid, info) != drive {
				continue
			}

			number, _ := strconv.Atoi(fd)
			if d := (descriptor{pid, number}); !slices.ContainsFunc(distinct, d.mayShareFileWith) {
				distinct = append(distinct, d)
			}
		}
	}
	return len(distinct)
}

type descriptor struct {
	pid uint32
	fd  int
}

// mayShareFileWith is false if two descriptors certainly refer to different open file descriptions.
func (d descriptor) mayShareFileWith(other descriptor) bool {
	const kcmpFile = 0
	order, _, errno := unix.Syscall6(unix.SYS_KCMP,
		uintptr(d.pid), uintptr(other.pid), kcmpFile, uintptr(d.fd), uintptr(other.fd), 0)
	return order == 0 || errno != 0 || !IsOurs()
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
