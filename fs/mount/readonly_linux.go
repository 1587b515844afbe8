package mount

import (
	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// SetReadOnly marks the mount at point read-only, or removes the mark. The kernel then refuses all writes, and
// statfs(2) and the mount table show the mark. The file system itself is not asked. It returns fault.Busy while a file
// there is open for writing, and fault.Permission without root.
func SetReadOnly(point string, on bool) error {
	attr := unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}
	if on {
		attr = unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	}
	if err := unix.MountSetattr(unix.AT_FDCWD, point, 0, &attr); err != nil {
		return fault.WrapKind("mark "+point, kindOf(err), err)
	}
	return nil
}
