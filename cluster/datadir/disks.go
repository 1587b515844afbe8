package datadir

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/blockstore/disks"
	"dfs/net/fault"
	"dfs/net/mountinfo"
)

// DiskOptions returns the options of the disks of a peer that do not depend on its cluster. mount is its mount point.
func DiskOptions(data, mount string) disks.Options {
	return disks.Options{Data: data, Free: FreeSpace, Allow: func(dir string) error {
		mounts, _ := mountinfo.Read(mountinfo.Self) // only Linux has these tables
		fstab, _ := os.ReadFile("/etc/fstab")
		if mount != "" {
			mounts = append(mounts, mountinfo.Mount{Point: mount, Type: driveType})
		}
		if err := allowDisk(dir, mounts, string(fstab)); err != nil { // before a look into the drive
			return err
		}

		// A symbolic link may lead into a drive or an unmounted disk, so the real path is checked too.
		if real, err := filepath.EvalSymlinks(dir); err == nil {
			dir = real
		}
		return allowDisk(dir, mounts, string(fstab))
	}}
}

// driveType is the type of a mounted drive.
const driveType = "fuse.dfs"

// allowDisk refuses a directory in a drive, and one below a mount point of fstab on which nothing is mounted.
func allowDisk(dir string, mounts []mountinfo.Mount, fstab string) error {
	isBelow := func(point string) bool {
		sep := string(filepath.Separator)
		return strings.HasPrefix(dir+sep, strings.TrimSuffix(point, sep)+sep)
	}

	for _, m := range mounts {
		if m.Type == driveType && isBelow(m.Point) {
			return fault.Advise(fault.New("disk", fault.Refused,
				"%s lies in the drive that is mounted at %s: a drive cannot store itself", dir, m.Point),
				"choose a directory on a disk of this machine")
		}
	}

	for line := range strings.Lines(fstab) {
		fields := strings.Fields(line)
		if len(fields) < 3 || strings.HasPrefix(fields[0], "#") || !strings.HasPrefix(fields[1], "/") {
			continue
		}
		point := filepath.Clean(strings.ReplaceAll(fields[1], `\040`, " "))
		if point == "/" || !isBelow(point) {
			continue
		}

		if real, err := filepath.EvalSymlinks(point); err == nil {
			point = real
		}
		if !slices.ContainsFunc(mounts, func(m mountinfo.Mount) bool { return m.Point == point }) {
			return fault.Advise(fault.New("disk", fault.Refused,
				"%s is a mount point in /etc/fstab, and nothing is mounted there", point), "mount %s", point)
		}
	}
	return nil
}
