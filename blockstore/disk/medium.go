package disk

import (
	"cmp"
	"slices"
)

// MediumID identifies the hardware and the file system that hold a directory. No part of it depends on a device's
// number or port. Unknown parts are empty, and prove no difference.
type MediumID struct {
	Devices []SerialNumbers `json:"devices,omitempty"` // several for a RAID

	// A copy of a whole device has the same values here.
	FileSystem string `json:"file_system,omitempty"` // according to the kernel
	UUID       string `json:"uuid,omitempty"`        // according to udev
}

// SerialNumbers are the serial numbers of one device, the most reliable first. An update of the system may add or
// remove one.
type SerialNumbers struct {
	ATA  string `json:"ata,omitempty"`  // of the disk itself, even in an enclosure
	Unit string `json:"unit,omitempty"` // as the kernel's driver has it
	USB  string `json:"usb,omitempty"`  // of the stick or the enclosure
}

// isSameDevice compares the most reliable number that both have. Without one, they are different kinds of devices.
func (n SerialNumbers) isSameDevice(b SerialNumbers) bool {
	switch {
	case n.ATA != "" && b.ATA != "":
		return n.ATA == b.ATA
	case n.Unit != "" && b.Unit != "":
		return n.Unit == b.Unit
	}
	return n.USB != "" && n.USB == b.USB
}

// CountNewDevices counts the devices of m that an earlier medium is known to lack.
func (m MediumID) CountNewDevices(earlier MediumID) (n int) {
	for _, d := range m.Devices {
		if len(earlier.Devices) > 0 && !slices.ContainsFunc(earlier.Devices, d.isSameDevice) {
			n++
		}
	}
	return n
}

// IsOtherFileSystem reports whether m is known to be another file system than an earlier one, or a clone of it.
func (m MediumID) IsOtherFileSystem(earlier MediumID) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	cloned := len(m.Devices) > 0 && m.CountNewDevices(earlier) == len(m.Devices)
	return cloned || differ(m.FileSystem, earlier.FileSystem) || differ(m.UUID, earlier.UUID)
}

// MergedWith returns m with the serials that an earlier look at the same medium has seen, and this one has missed.
func (m MediumID) MergedWith(earlier MediumID) MediumID {
	if len(earlier.Devices) == 0 || m.CountNewDevices(earlier) > 0 || m.IsOtherFileSystem(earlier) {
		return m
	}
	merged := slices.Clone(earlier.Devices)
	for _, d := range m.Devices {
		i := slices.IndexFunc(merged, d.isSameDevice)
		if i < 0 { // a further disk in the same enclosure
			merged = append(merged, d)
			continue
		}
		merged[i] = SerialNumbers{cmp.Or(d.ATA, merged[i].ATA), cmp.Or(d.Unit, merged[i].Unit),
			cmp.Or(d.USB, merged[i].USB)}
	}
	m.Devices = merged
	return m
}
