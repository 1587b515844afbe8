//go:build darwin || freebsd || dragonfly

package datadir

import (
	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

func freeSpace(dir string) (int64, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	blocks := max(0, int64(st.Bavail)) // negative while the reserve of root is in use
	return blocks * int64(st.Bsize), fault.WrapKind("free space of "+dir, fault.Other, err)
}
