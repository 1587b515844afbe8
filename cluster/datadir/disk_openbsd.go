package datadir

import (
	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

func freeSpace(dir string) (int64, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	blocks := max(0, int64(st.F_bavail)) // negative while the reserve of root is in use
	return blocks * int64(st.F_bsize), fault.WrapKind("free space of "+dir, fault.Other, err)
}
