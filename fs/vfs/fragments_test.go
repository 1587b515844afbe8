package vfs

import (
	"testing"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/writeback"
)

// A window is reported once for each FragmentsMax extents, and the memory for the counts is bounded.
func TestFragmentedWindowsAreReported(t *testing.T) {
	n := &node{}
	countExtentAt := func(off int64) []int64 {
		return n.countFragmentsLocked([]extent.Extent{{Off: off, Span: blockstore.Span{Count: 1}}}, 10)
	}

	reports := map[int64]int{}
	for i := range int64(33) {
		for _, window := range append(countExtentAt(i*4096), countExtentAt(writeback.WindowBytes+i/2*512)...) {
			reports[window]++
		}
	}
	if reports[0] != 3 || reports[writeback.WindowBytes] != 3 || len(reports) != 2 {
		t.Errorf("%v", reports)
	}

	for i := range int64(3 * countedWindowsMax) {
		countExtentAt(i * writeback.WindowBytes)
	}
	if len(n.extentsPerWindow) > countedWindowsMax+1 {
		t.Errorf("%d windows are counted", len(n.extentsPerWindow))
	}
}
