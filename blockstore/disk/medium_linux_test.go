package disk

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSerialNumbersAreReadFromSysfs(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"sda/device/vpd_pg80":           "\x00\x80\x00\x08  WD-123 beyond the page",
		"sda/sda1/partition":            "1\n",
		"nvme0n1/device/serial":         "S4EW      \n",
		"vda/serial":                    "virtual",
		"vdb/serial":                    "",
		"hub/idVendor":                  "1d6b\n",
		"hub/serial":                    "0000:00:14.0\n",
		"hub/1/idVendor":                "174c\n",
		"hub/1/serial":                  "BOX\n",
		"hub/1/host/sdb/dev":            "8:16\n",
		"hub/1/host/sdb/sdb1/partition": "1\n",
		"run/udev/data/b8:16":           "S:disk/by-id/ata-x\nE:ID_BUS=ata\nE:ID_SERIAL_SHORT=INSIDE\n",
		"hub/1/host/sdc/dev":            "8:32\n",
		"run/udev/data/b8:32":           "E:ID_BUS=usb\nE:ID_SERIAL_SHORT=BOX\n",
		"hub/2/idVendor":                "174c\n",
		"hub/2/host/sdd/dev":            "8:48\n",
		"md0/slaves/sda1":               "-> sda/sda1",
		"md0/slaves/nvme0n1":            "-> nvme0n1",
		"dm-0/slaves/md0":               "-> md0",
		"sys/fs/btrfs/x/devices/sdc":    "-> hub/1/host/sdc",
		"sys/fs/btrfs/x/devices/vda":    "-> vda",
	} {
		path := filepath.Join(root, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			err = errors.Join(err, os.Symlink(filepath.Join(root, target), path))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(text), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	for device, want := range map[string][]SerialNumbers{
		"sda/sda1":            {{Unit: "WD-123"}},
		"dm-0":                {{Unit: "S4EW"}, {Unit: "WD-123"}},
		"hub/1/host/sdb/sdb1": {{ATA: "INSIDE", USB: "BOX"}},
		"vda":                 {{USB: "BOX"}, {Unit: "virtual"}},
		"hub/2/host/sdd":      nil,
		"vdb":                 nil,
	} {
		if got := mediumAt(root, filepath.Join(root, device)).Devices; !slices.Equal(got, want) {
			t.Errorf("%s: %+v, want %+v", device, got, want)
		}
	}
}

func TestMediumIDCountsNewDevicesAcrossRestarts(t *testing.T) {
	var known MediumID
	for _, tc := range []struct {
		name    string
		devices []SerialNumbers
		wantNew int
	}{
		{"the first look", []SerialNumbers{{USB: "box"}}, 0},
		{"udev sees into the enclosure", []SerialNumbers{{ATA: "a", USB: "box"}}, 0},
		{"without udev", []SerialNumbers{{USB: "box"}}, 0},
		{"another disk in the enclosure", []SerialNumbers{{ATA: "b", USB: "box"}}, 1},
		{"that disk without it", []SerialNumbers{{ATA: "b", Unit: "b"}}, 0},
		{"a RAID", []SerialNumbers{{Unit: "b"}, {Unit: "c"}}, 1},
		{"a member is late", []SerialNumbers{{Unit: "c"}}, 0},
		{"and back", []SerialNumbers{{Unit: "c"}, {Unit: "b"}}, 0},
		{"a stick", []SerialNumbers{{USB: "stick"}}, 1},
	} {
		current := MediumID{Devices: tc.devices}
		if got := current.CountNewDevices(known); got != tc.wantNew {
			t.Errorf("%s: %d new devices", tc.name, got)
		}
		known = current.MergedWith(known)
	}
}
