package datadir

import (
	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

func freeSpace(dir string) (int64, error) {
	var st unix.Statvfs_t
	err := unix.Statvfs(dir, &st)
	blocks := max(0, int64(st.Bavail)) // negative while the reserve of root is in use
	return blocks * int64(st.Frsize), fault.WrapKind("free space of "+dir, fault.Other, err)
}
