package vfs

import (
	"dfs/fs/extent"
	"dfs/fs/writeback"
)

// countFragmentsLocked counts the extents that this mount has committed to each window of n. It returns the windows
// whose count now exceeds the limit, and resets their counts. The counts are lost with the node; the leader's
// background scan (fs/rewrite) finds the windows that are missed.
func (n *node) countFragmentsLocked(list []extent.Extent, limit int) (windows []int64) {
	for _, e := range list {
		off := e.Off / writeback.WindowBytes * writeback.WindowBytes
		if n.extentsPerWindow == nil || len(n.extentsPerWindow) > countedWindowsMax {
			n.extentsPerWindow = map[int64]int{}
		}
		n.extentsPerWindow[off]++
		if n.extentsPerWindow[off] > limit {
			delete(n.extentsPerWindow, off)
			windows = append(windows, off)
		}
	}
	return windows
}

// countedWindowsMax is the number of windows of one file that are counted: 16 GiB.
const countedWindowsMax = 4096
