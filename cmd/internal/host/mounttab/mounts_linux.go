package mounttab

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/cli"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/net/fault"
	"dfs/net/mountinfo"
)

// Mounts lists our mounts on this machine, in this process's mount namespace.
func Mounts() ([]Mount, error) {
	table, err := os.ReadFile(mountinfo.Self)
	if err != nil {
		return nil, fault.WrapKind("mounts", fault.Other, err)
	}
	return ParseMounts(table), nil
}

// IsDead reports whether the topmost mount at point is a drive that no daemon serves any more.
func IsDead(point string) bool {
	dead, err := mount.IsDead(point, strings.TrimPrefix(FSType, "fuse."))
	return dead && err == nil
}

// boundPath returns the present path within the drive of the directory or file that a bind mount shows.
func boundPath(m Mount) (string, error) {
	path := make([]byte, 64<<10)
	n, err := unix.Getxattr(m.Point, meta.PathXattr, path)
	for err == unix.EINTR {
		n, err = unix.Getxattr(m.Point, meta.PathXattr, path)
	}
	op := "bind mount " + cli.Printable(m.Point)
	next := "give the path below the drive's own mount point"
	switch err {
	case nil:
		return string(path[:n]), nil
	case unix.ENOTCONN, unix.ECONNABORTED:
		return "", cli.Hint(fault.New(op, fault.Stale, "its daemon has ended"), "%s", RebindHint(m.Point))
	case unix.ESTALE, unix.ENOENT:
		err = fault.New(op, fault.Stale, "its source was removed from the drive")
	case unix.EACCES:
		err = fault.WrapKind(op, fault.Permission, err)
	default:
		err = fault.WrapKind(op, fault.Other, err)
	}
	return "", cli.Hint(err, "%s", next)
}

// Detach removes a mount from the tree at once, even if programs use it or its daemon hangs. It returns
// fault.Busy if another file system covers the mount, because unmounting the path would remove that one.
func Detach(point string) error {
	all, err := mountinfo.Read(mountinfo.Self)
	if err != nil {
		return fault.WrapKind("unmount "+point, fault.Other, err)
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

	out, cmdErr := exec.Command("fusermount3", "-u", "-z", "--", point).CombinedOutput()
	if cmdErr == nil {
		return nil
	}
	// A user other than root always gets EPERM from the system call. Only fusermount3 knows the cause then.
	cause := cmp.Or(strings.TrimSpace(string(out)), "fusermount3: "+cmdErr.Error())
	return fault.WrapKind("unmount "+point, fault.Other, fmt.Errorf("%w; %s", err, cause))
}
