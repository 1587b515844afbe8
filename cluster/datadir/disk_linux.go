package datadir

import (
	"cmp"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

func freeSpace(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fault.WrapKind("free space of "+dir, fault.Other, err)
	}
	return freeBytes(&st), nil
}

// freeBytes returns the free bytes in st, which counts in fragments. They may be smaller than blocks.
func freeBytes(st *unix.Statfs_t) int64 { return int64(st.Bavail) * cmp.Or(st.Frsize, st.Bsize) }
