//go:build !linux && !windows

package datadir

import "dfs/cluster/fault"

// FreeSpace returns the free bytes of the file system of dir.
func FreeSpace(dir string) (int64, error) {
	return 0, fault.New("free space of "+dir, fault.Unsupported, "on this system")
}
