package vfs

import (
	"dfs/fs/extent"
	"dfs/fs/writeback"
)

// crowdLocked counts the extents that this mount has committed to each window of n. It returns the windows whose count
// now exceeds the limit, and resets their counts. The counts are lost with the node; the leader's background scan
// (fs/repair) finds the windows that are missed.
func (n *node) crowdLocked(list []extent.Extent, limit int) (windows []int64) {
	for _, e := range list {
		off := e.Off / writeback.WindowBytes * writeback.WindowBytes
		if n.crowds == nil || len(n.crowds) > crowdsMax {
			n.crowds = map[int64]int{}
		}
		if n.crowds[off]++; n.crowds[off] > limit {
			delete(n.crowds, off)
			windows = append(windows, off)
		}
	}
	return windows
}

// crowdsMax is the number of windows of one file that are counted: 16 GiB.
const crowdsMax = 4096
