package vfs

import (
	"dfs/fs/extent"
	"dfs/fs/writeback"
)

// countFragmentsLocked adds newly committed extents to the counts of n's windows, and returns the offsets of the
// windows that need defragmentation because their count exceeds limit. Those counts start anew. The caller holds n.mu.
//
// The counts are lost with the node. The leader's background scan (fs/rewrite) finds the windows that are missed.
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
