package disk

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// virtualModels are parts of the model names that hypervisors and clouds give their disks, in lower case.
var virtualModels = []string{"qemu", "vbox", "vmware", "virtual", "bhyve", "amazon", "google", "nvme_card", "msft"}

// virtualVendors are the PCI vendors of emulated controllers: Red Hat (two), VMware, VirtualBox, Parallels, Microsoft,
// Amazon, Google and Xen.
var virtualVendors = []string{"0x1af4", "0x1b36", "0x15ad", "0x80ee", "0x1ab8", "0x1414", "0x1d0f", "0x1ae0", "0x5853"}

// virtualParents begin the names of directories in /sys/devices whose disks have no hardware here: those of the kernel
// itself, of virtio, Xen and Hyper-V, and of iSCSI, Fibre Channel and Ceph.
var virtualParents = []string{"virtual", "virtio", "vbd-", "VMBUS", "MSFT1000", "session", "rport-", "rbd"}

// KindOf returns the kind of hardware that holds dir. It needs no privileges, and wakes no disk.
func KindOf(dir string) Kind {
	devices := devicesOf(dir)
	if len(devices) == 0 {
		return KindUnknown
	}
	return kindAt("/", devices[0])
}

// kindAt returns the kind that all hardware beneath a block device has. sys lies in root.
func kindAt(root, device string) Kind {
	var kinds []Kind
	for _, member := range btrfsMembers(root, device) {
		for _, lower := range withLowerDevices(member) {
			parts, _ := os.ReadDir(filepath.Join(lower, "slaves")) // a partition has no such directory
			if len(parts) == 0 && readSysfs(lower, "partition") == "" {
				kinds = append(kinds, kindOfDrive(root, lower))
			}
		}
	}

	slices.Sort(kinds)
	switch kinds = slices.Compact(kinds); {
	case len(kinds) == 0:
		return KindUnknown
	case len(kinds) == 1:
		return kinds[0]
	case len(kinds) == 2 && kinds[0].IsSSD() && kinds[1].IsSSD():
		return KindSATASSD
	}
	return KindMixed
}

// kindOfDrive returns the kind of a whole device. Sticks, cards, loop devices and emulated disks also claim not to
// rotate, and RAID controllers claim anything. So that flag counts only for NVMe and ATA.
func kindOfDrive(root, drive string) Kind {
	controller := nvmeController(drive)
	hardware := drive
	if controller != "" {
		hardware = controller
	}
	parents := parentsInSysfs(root, hardware)
	rotational := readSysfs(drive, "queue/rotational")

	switch {
	case isVirtual(drive, parents):
		return KindVirtual
	case slices.ContainsFunc(parents, func(dir string) bool { return readSysfs(dir, "idVendor") != "" }):
		return KindUSB
	case strings.HasPrefix(filepath.Base(drive), "mmcblk"):
		return KindCard
	case controller == "" && readSysfs(drive, "device/vendor") != "ATA": // also behind a SAS adapter
		return KindUnknown
	case controller == "" && isCompactFlash(drive):
		return KindCard
	case rotational == "1":
		return KindHardDisk
	case rotational != "0":
		return KindUnknown
	case controller == "":
		return KindSATASSD
	}

	if slices.Contains([]string{"tcp", "rdma", "fc", "loop"}, readSysfs(controller, "transport")) {
		return KindVirtual
	}
	return KindNVMe
}

// isCompactFlash reports whether an ATA drive is a card. Many kernels also call each disk on an eSATA or hot-plug port
// removable, but such disks queue commands.
func isCompactFlash(drive string) bool {
	depth, _ := strconv.Atoi(readSysfs(drive, "device/queue_depth")) // 0 if it is unknown
	return readSysfs(drive, "removable") == "1" && depth <= 1
}

// nvmeController returns the directory of an NVMe drive's controller, or "". With native multipathing, even a local
// drive lies below /sys/devices/virtual, in a subsystem that has links to its controllers.
func nvmeController(drive string) string {
	if !strings.HasPrefix(filepath.Base(drive), "nvme") {
		return ""
	}
	candidates, _ := filepath.Glob(filepath.Join(drive, "device/nvme*")) // names in sysfs make valid patterns
	for _, dir := range append(candidates, filepath.Join(drive, "device")) {
		if readSysfs(dir, "transport") != "" {
			controller, _ := filepath.EvalSymlinks(dir) // it may be gone
			return controller
		}
	}
	return ""
}

// parentsInSysfs returns the directories between a device and /sys/devices, the nearest first.
func parentsInSysfs(root, device string) (parents []string) {
	top := filepath.Join(root, "sys/devices") + "/"
	for dir := filepath.Dir(device); strings.HasPrefix(dir, top); dir = filepath.Dir(dir) {
		parents = append(parents, dir)
	}
	return parents
}

func isVirtual(drive string, parents []string) bool {
	model := strings.ToLower(readSysfs(drive, "device/vendor") + readSysfs(drive, "device/model"))
	if slices.ContainsFunc(virtualModels, func(part string) bool { return strings.Contains(model, part) }) {
		return true
	}

	for _, dir := range parents {
		name := filepath.Base(dir)
		if slices.ContainsFunc(virtualParents, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			return true
		}
	}

	// Only the nearest PCI device counts, because a real controller may be passed through behind an emulated bridge.
	for _, dir := range parents {
		if subsystemVendor := readSysfs(dir, "subsystem_vendor"); subsystemVendor != "" {
			return slices.Contains(virtualVendors, subsystemVendor) ||
				slices.Contains(virtualVendors, readSysfs(dir, "vendor"))
		}
	}
	return false
}
