package cli

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/cluster/fault"
	"dfs/cluster/mountinfo"
)

// Mounts lists our mounts on this machine, in this process's mount namespace.
func Mounts() ([]Mount, error) {
	table, err := os.ReadFile(mountinfo.Self)
	if err != nil {
		return nil, fault.Because("mounts", fault.Other, err)
	}
	return ParseMounts(table), nil
}

// Detach removes a mount from the tree at once, even if programs use it or its daemon hangs. It returns
// fault.Busy if another file system covers the mount, because unmounting the path would remove that one.
func Detach(point string) error {
	all, err := mountinfo.Read(mountinfo.Self)
	if err != nil {
		return fault.Because("unmount "+point, fault.Other, err)
	}
	for _, m := range slices.Backward(all) {
		if m.Point == point && m.Type == FSType {
			break
		}
		if m.Point == point {
			return fault.New("unmount "+point, fault.Busy, "a file system of the type %s is mounted there", m.Type)
		}
	}
	err = unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err == nil {
		return nil
	}
	out, failure := exec.Command("fusermount3", "-u", "-z", "--", point).CombinedOutput()
	if failure == nil {
		return nil
	}
	// A user other than root always gets EPERM from the system call. Only fusermount3 knows the cause then.
	cause := cmp.Or(strings.TrimSpace(string(out)), "fusermount3: "+failure.Error())
	return fault.Because("unmount "+point, fault.Other, fmt.Errorf("%w; %s", err, cause))
}
