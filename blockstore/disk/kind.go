package disk

// Kind is the sort of hardware that holds a directory. Its values appear in JSON.
type Kind string

// The kinds of hardware.
const (
	KindNVMe     Kind = "nvme"    // an SSD on PCI Express
	KindSATASSD  Kind = "ssd"     // a SATA SSD, or a RAID of such and NVMe SSDs
	KindHardDisk Kind = "hdd"     // it rotates
	KindUSB      Kind = "usb"     // a stick, or any disk in an enclosure
	KindCard     Kind = "card"    // SD, eMMC or CompactFlash
	KindVirtual  Kind = "virtual" // of a hypervisor, in a file, or across a network
	KindMixed    Kind = "mixed"   // several devices of different kinds
	KindUnknown  Kind = "unknown"
)

// IsSSD reports whether the hardware is known to sync small writes quickly, and to last.
func (k Kind) IsSSD() bool { return k == KindNVMe || k == KindSATASSD }
