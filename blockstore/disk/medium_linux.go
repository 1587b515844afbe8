package disk

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// MediumOf identifies the medium of dir. It needs no privileges.
func MediumOf(dir string) (m MediumID) {
	if InterceptorOf(dir) != nil {
		return m
	}
	if devices := devicesOf(dir); len(devices) > 0 {
		m = mediumAt("/", devices[0])
	}
	m.FileSystem = fileSystemID(dir)
	return m
}

// mediumAt describes a block device, given by its directory in sysfs. sys and run lie in root.
func mediumAt(root, device string) MediumID {
	m := MediumID{UUID: udevProperties(root, device)["ID_FS_UUID"]}
	for _, member := range btrfsMembers(root, device) {
		for _, lower := range withLowerDevices(member) {
			if s := serialsOf(root, lower); s != (SerialNumbers{}) && !slices.Contains(m.Devices, s) {
				m.Devices = append(m.Devices, s)
			}
		}
	}
	return m
}

// btrfsMembers returns all devices of the btrfs on a device, or else that device. The mount table names only one.
func btrfsMembers(root, device string) []string {
	links, _ := filepath.Glob(filepath.Join(root, "sys/fs/btrfs/*/devices", filepath.Base(device)))
	if len(links) == 0 {
		return []string{device}
	}
	links, _ = filepath.Glob(filepath.Join(filepath.Dir(links[0]), "*"))
	return links
}

// serialsOf returns zero for a partition, and for a device without hardware of its own.
func serialsOf(root, device string) (s SerialNumbers) {
	if readSysfs(device, "partition") != "" {
		return s
	}
	// If udev cannot ask the disk, it puts the enclosure's number into the same property.
	if udev := udevProperties(root, device); udev["ID_BUS"] == "ata" {
		s.ATA = visibleASCII(udev["ID_SERIAL_SHORT"])
	}
	s.Unit = cmp.Or(
		scsiSerial(device),
		readSysfs(device, "serial"),        // virtio
		readSysfs(device, "device/serial"), // NVMe and memory cards
	)
	for dir := device; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if readSysfs(dir, "idVendor") != "" { // the nearest USB device; those above it are hubs
			s.USB = readSysfs(dir, "serial")
			break
		}
	}
	return s
}

// scsiSerial reads the kernel's copy of the page "unit serial number". SATA disks have it too; usb-storage skips it.
func scsiSerial(device string) string {
	const header = 4 // type, page, length
	page, _ := os.ReadFile(filepath.Join(device, "device/vpd_pg80"))
	if len(page) < header || page[1] != 0x80 {
		return ""
	}
	end := min(len(page), header+int(binary.BigEndian.Uint16(page[2:])))
	return visibleASCII(string(page[header:end]))
}

// readSysfs returns the text of a file in sysfs, or "".
func readSysfs(dir, name string) string {
	text, _ := os.ReadFile(filepath.Join(dir, name))
	return visibleASCII(string(text))
}

// visibleASCII removes padding, and bytes that JSON would not preserve.
func visibleASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return -1
		}
		return r
	}, text)
}

// udevProperties reads udev's record of a device. Containers usually have none.
func udevProperties(root, device string) map[string]string {
	text, _ := os.ReadFile(filepath.Join(root, "run/udev/data", "b"+readSysfs(device, "dev")))
	properties := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if property, ok := strings.CutPrefix(strings.TrimSpace(line), "E:"); ok {
			name, value, _ := strings.Cut(property, "=")
			properties[name] = value
		}
	}
	return properties
}

// fileSystemID returns a name that a file system keeps from one mount to the next, or "" after an error. Most kinds
// derive the ID of statfs from the device's number, so they share one name here.
func fileSystemID(dir string) string {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return ""
	}
	switch uint32(st.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC:
		return fmt.Sprintf("%08x%08x", uint32(st.Fsid.Val[0]), uint32(st.Fsid.Val[1]))
	case unix.XFS_SUPER_MAGIC:
		return xfsUUID(dir)
	}
	return "other"
}

func xfsUUID(dir string) string {
	const getGeometry = 0x80705864 // XFS_IOC_FSGEOMETRY_V1
	var geometry struct {
		_    [8]uint64
		uuid [16]byte
		_    [8]uint32
	}
	f, err := os.Open(dir)
	if err != nil {
		return ""
	}
	defer f.Close()
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), getGeometry, uintptr(unsafe.Pointer(&geometry)))
	if errno != 0 {
		return ""
	}
	return fmt.Sprintf("%x", geometry.uuid)
}
