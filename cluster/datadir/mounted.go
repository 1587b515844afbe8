package datadir

import (
	"os"
	"path/filepath"

	"dfs/blockstore/disk"
)

// mountedFile has the last point at which this peer has mounted the drive. The settings do not prove that, because
// they can name any directory.
const mountedFile = "mounted"

// HasMounted reports whether the last mount of the peer in data was at point.
func HasMounted(data, point string) bool {
	text, err := os.ReadFile(filepath.Join(data, mountedFile))
	return err == nil && string(text) == point
}

// RecordMount records a successful mount.
func RecordMount(data, point string) error {
	if HasMounted(data, point) {
		return nil
	}
	return disk.Replace(data, mountedFile, []byte(point))
}
