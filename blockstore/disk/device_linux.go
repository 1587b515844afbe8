package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/net/mountinfo"
)

// devicesOf returns the directories in sysfs of the block device that holds dir, and then of those beneath it. It
// returns nil if there is none, as with ZFS and NFS.
func devicesOf(dir string) []string {
	var st unix.Stat_t
	if InterceptorOf(dir) != nil || unix.Stat(dir, &st) != nil {
		return nil
	}
	dev := uint64(st.Dev)
	if unix.Major(dev) == 0 { // btrfs invents device numbers
		source := mountOf(dir).Source
		if !strings.HasPrefix(source, "/dev/") || unix.Stat(source, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
			return nil
		}
		dev = uint64(st.Rdev)
	}
	return withLowerDevices(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(dev), unix.Minor(dev)))
}

// mountOf returns the mount that holds dir, or the zero Mount.
func mountOf(dir string) mountinfo.Mount {
	dir, _ = filepath.Abs(dir)
	dir, _ = filepath.EvalSymlinks(dir)
	mounts, _ := mountinfo.Read(mountinfo.Self)
	return mountinfo.Containing(mounts, dir)
}

// poolOf names the space that dir shares with other subvolumes or datasets, or returns "". Each of them has a device
// number of its own.
func poolOf(dir string) string {
	switch m := mountOf(dir); m.Type {
	case "btrfs":
		return "btrfs " + m.Source
	case "zfs":
		pool, _, _ := strings.Cut(m.Source, "/")
		return "zfs " + pool
	}
	return ""
}

// withLowerDevices returns a device, the disk of which it is a partition, and the devices of which it consists.
func withLowerDevices(device string) []string {
	device, err := filepath.EvalSymlinks(device)
	if err != nil {
		return nil
	}
	devices := []string{device}
	if _, err := os.Stat(filepath.Join(device, "partition")); err == nil {
		return append(devices, withLowerDevices(filepath.Dir(device))...)
	}
	parts, _ := os.ReadDir(filepath.Join(device, "slaves"))
	for _, part := range parts {
		devices = append(devices, withLowerDevices(filepath.Join(device, "slaves", part.Name()))...)
	}
	return devices
}

// readActivity reads the counters of the devices of devicesOf. The kernel's Documentation/block/stat.rst describes
// them.
func readActivity(devices []string) (a deviceActivity) {
	const readSectors, writeSectors, inFlight, discards = 2, 6, 8, 11
	for i, device := range devices {
		text, _ := os.ReadFile(filepath.Join(device, "stat")) // a device that is gone makes no progress
		var counters [discards + 1]uint64
		for j, field := range strings.Fields(string(text)) {
			if j < len(counters) {
				counters[j], _ = strconv.ParseUint(field, 10, 64)
			}
		}
		a.transferredSectors += counters[readSectors] + counters[writeSectors] + counters[discards]
		if i == 0 {
			a.writtenSectors = counters[writeSectors] + counters[discards]
			a.hasRequests = counters[inFlight] > 0
		}
	}
	return a
}
