package cli

import (
	"os"
	"os/exec"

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

// Detach removes a mount from the tree at once, even if programs use it or its daemon hangs.
func Detach(point string) error {
	err := unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err == nil {
		return nil
	}
	if exec.Command("fusermount3", "-u", "-z", "--", point).Run() == nil {
		return nil
	}
	return fault.Because("unmount "+point, fault.Other, err)
}
