package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// sysfsTree builds a /sys/devices, and knows its block devices by name.
type sysfsTree struct {
	t       *testing.T
	root    string
	devices map[string]string
}

// write creates files, given as NAME=TEXT, in a directory of /sys/devices. A text "->PATH" makes a link.
func (s *sysfsTree) write(dir string, files ...string) {
	for _, file := range files {
		name, text, _ := strings.Cut(file, "=")
		path := filepath.Join(s.root, "sys/devices", dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if target, isLink := strings.CutPrefix(text, "->"); isLink {
			err = errors.Join(err, os.Symlink(filepath.Join(s.root, "sys/devices", target), path))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(text+"\n"), 0o600))
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

// addDrive creates a block device in the directory of its hardware, and one partition of it.
func (s *sysfsTree) addDrive(hardware, path, rotational string, hardwareFiles ...string) {
	dir := filepath.Join(hardware, path)
	name := filepath.Base(path)
	s.write(hardware, hardwareFiles...)
	s.write(dir, "queue/rotational="+rotational, "removable=0", "device=->"+hardware, name+"p1/partition=1")
	s.devices[name] = dir
	s.devices[name+"p1"] = filepath.Join(dir, name+"p1")
}

// addVirtualDevice creates a device of the kernel itself, which claims not to rotate.
func (s *sysfsTree) addVirtualDevice(name string, lower ...string) {
	dir := "virtual/block/" + name
	s.write(dir, "queue/rotational=0", name+"p1/partition=1")
	for _, part := range lower {
		s.write(dir, "slaves/"+part+"=->"+s.devices[part])
	}
	s.devices[name] = dir
	s.devices[name+"p1"] = filepath.Join(dir, name+"p1")
}

func (s *sysfsTree) addPCIDevice(path, vendor, subsystemVendor string) string {
	dir := "pci0000:00/" + path
	s.write(dir, "vendor="+vendor, "subsystem_vendor="+subsystemVendor)
	return dir
}

func TestDiskKindIsDetectedFromSysfs(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	s := &sysfsTree{t, root, map[string]string{}}
	const ata, samsung = "vendor=ATA     ", "model=Samsung SSD 980 PRO 1TB                 "

	ahci := s.addPCIDevice("0000:00:17.0", "0x8086", "0x1043")
	s.addDrive(ahci+"/ata1/host0/target0:0:0/0:0:0:0", "block/sda", "0", ata, "model=Samsung SSD 870 ")
	s.addDrive(ahci+"/ata2/host1/target1:0:0/1:0:0:0", "block/sdb", "1", ata, "model=WDC WD40EFRX-68N")
	s.addDrive(ahci+"/ata3/host2/target2:0:0/2:0:0:0", "block/sdc", "0", ata, "model=SanDisk SDCFX-03", "queue_depth=1")
	s.addDrive(ahci+"/ata5/host10/target10:0:0/10:0:0:0", "block/sdk", "0", ata, "queue_depth=32")
	s.addDrive(ahci+"/ata6/host11/target11:0:0/11:0:0:0", "block/sdl", "1", ata, "queue_depth=32")
	for _, name := range []string{"sdc", "sdk", "sdl"} {
		s.write(s.devices[name], "removable=1")
	}
	s.addDrive(ahci+"/ata4/host3/target3:0:0/3:0:0:0", "block/sdd", "0", ata, "model=VBOX HARDDISK   ")
	sas := s.addPCIDevice("0000:00:01.0/0000:01:00.0", "0x1000", "0x1000")
	s.addDrive(sas+"/host4/port-4:0/end_device-4:0/target4:0:0/4:0:0:0", "block/sde", "0", ata,
		"model=CT1000MX500SSD1 ")
	raid := s.addPCIDevice("0000:00:02.0/0000:02:00.0", "0x1000", "0x1028")
	s.addDrive(raid+"/host5/target5:2:0/5:2:0:0", "block/sdf", "0", "vendor=DELL    ", "model=PERC H730 Mini  ")
	usb := s.addPCIDevice("0000:00:14.0", "0x8086", "0x1043") + "/usb2/2-1"
	s.write(usb, "idVendor=174c")
	s.addDrive(usb+"/2-1:1.0/host6/target6:0:0/6:0:0:0", "block/sdg", "0", ata, "model=Samsung SSD 870 ")
	s.addDrive("platform/host7/session1/target7:0:0/7:0:0:0", "block/sdh", "0", ata, "model=Samsung SSD 870 ")
	s.addDrive(s.addPCIDevice("0000:00:1f.2", "0x8086", "0x1af4")+"/ata7/host8/target8:0:0/8:0:0:0",
		"block/sdi", "0", ata, "model=a name by choice")
	s.addDrive("LNXSYSTM:00/LNXSYBUS:00/ACPI0004:00/VMBUS:00/f8b3781b/host9/target9:0:0/9:0:0:0", "block/sdj", "0",
		"vendor=Msft    ", "model=Virtual Disk    ")
	s.addDrive("platform/emmc2bus/fe340000.mmc/mmc_host/mmc0/mmc0:aaaa", "block/mmcblk0", "0", "type=SD")
	s.addDrive(s.addPCIDevice("0000:00:04.0", "0x1af4", "0x1af4")+"/virtio1", "block/vda", "1", "vendor=0x1af4")
	s.addDrive("vbd-51712", "block/xvda", "0", "devtype=vbd")

	s.addDrive(s.addPCIDevice("0000:00:1d.0/0000:05:00.0", "0x144d", "0x144d")+"/nvme/nvme0",
		"nvme0n1", "0", "transport=pcie", samsung)
	localNVMe := s.addPCIDevice("0000:00:1c.0/0000:06:00.0", "0x144d", "0x144d") + "/nvme/nvme1"
	s.write(localNVMe, "transport=pcie", samsung)
	s.addDrive("virtual/nvme-subsystem/nvme-subsys1", "nvme1n1", "0", samsung, "nvme1=->"+localNVMe)
	s.write("virtual/nvme-fabrics/ctl/nvme2", "transport=tcp", samsung)
	s.addDrive("virtual/nvme-subsystem/nvme-subsys2", "nvme2n1", "0", samsung, "nvme2=->virtual/nvme-fabrics/ctl/nvme2")
	s.addDrive(s.addPCIDevice("0000:00:03.0/0000:07:00.0", "0x10df", "0x10df")+"/nvme/nvme3",
		"nvme3n1", "0", "transport=fc")
	s.addDrive(s.addPCIDevice("0000:00:05.0", "0x1d0f", "0x1d0f")+"/nvme/nvme4", "nvme4n1", "0", "transport=pcie",
		"model=Amazon Elastic Block Store")
	s.addPCIDevice("0000:00:06.0", "0x1b36", "0x1b36")
	s.addDrive(s.addPCIDevice("0000:00:06.0/0000:08:00.0", "0x144d", "0x144d")+"/nvme/nvme5",
		"nvme5n1", "0", "transport=pcie", samsung)

	s.addVirtualDevice("loop0")
	s.addVirtualDevice("dm-0", "nvme0n1p1")
	s.addVirtualDevice("dm-1", "dm-0")
	s.addVirtualDevice("md0", "sdap1", "nvme1n1p1")
	s.addVirtualDevice("md1", "sdap1", "sdbp1")
	s.addVirtualDevice("dm-2", "sdgp1")
	s.write("../fs/btrfs/1a2b/devices", "sde=->"+s.devices["sde"], "sdb=->"+s.devices["sdb"])

	for _, tc := range []struct {
		device, what string
		want         Kind
	}{
		{"sdap1", "a SATA SSD", KindSATASSD},
		{"sdbp1", "a hard disk", KindHardDisk},
		{"sdc", "CompactFlash", KindCard},
		{"sdk", "an SSD on a hot-plug port", KindSATASSD},
		{"sdl", "a hard disk on a hot-plug port", KindHardDisk},
		{"sdd", "VirtualBox", KindVirtual},
		{"sdep1", "a SATA SSD on a SAS adapter", KindSATASSD},
		{"sde", "btrfs on an SSD and a hard disk", KindMixed},
		{"sdf", "a RAID controller", KindUnknown},
		{"sdgp1", "a USB bridge", KindUSB},
		{"sdh", "iSCSI", KindVirtual},
		{"sdi", "QEMU's AHCI", KindVirtual},
		{"sdj", "Hyper-V", KindVirtual},
		{"mmcblk0p1", "an SD card", KindCard},
		{"vda", "virtio", KindVirtual},
		{"xvda", "Xen", KindVirtual},
		{"nvme0n1p1", "NVMe", KindNVMe},
		{"nvme1n1p1", "local NVMe with multipathing", KindNVMe},
		{"nvme2n1", "NVMe over TCP", KindVirtual},
		{"nvme3n1", "NVMe over Fibre Channel", KindVirtual},
		{"nvme4n1", "a cloud's NVMe", KindVirtual},
		{"nvme5n1", "NVMe passed through to a guest", KindNVMe},
		{"loop0p1", "a file", KindVirtual},
		{"dm-1", "LVM on dm-crypt", KindNVMe},
		{"md0p1", "a mirror of two sorts of SSDs", KindSATASSD},
		{"md1", "a mirror of an SSD and a hard disk", KindMixed},
		{"dm-2", "dm-crypt on USB", KindUSB},
	} {
		if got := kindAt(root, filepath.Join(root, "sys/devices", s.devices[tc.device])); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.what, got, tc.want)
		}
	}
	if got := kindAt(root, filepath.Join(root, "sys/devices/unplugged")); got != KindUnknown {
		t.Errorf("a device that is gone: %s", got)
	}
	if got := KindOf("/proc"); got != KindUnknown {
		t.Errorf("a file system without a device: %s", got)
	}
}
