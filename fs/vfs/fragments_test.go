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
	one := func(off int64) []int64 {
		return n.countFragmentsLocked([]extent.Extent{{Off: off, Span: blockstore.Span{Count: 1}}}, 10)
	}

	named := map[int64]int{}
	for i := range int64(33) {
		for _, w := range append(one(i*4096), one(writeback.WindowBytes+i/2*512)...) {
			named[w]++
		}
	}
	if named[0] != 3 || named[writeback.WindowBytes] != 3 || len(named) != 2 {
		t.Errorf("%v", named)
	}

	for i := range int64(3 * countedWindowsMax) {
		one(i * writeback.WindowBytes)
	}
	if len(n.extentsPerWindow) > countedWindowsMax+1 {
		t.Errorf("%d windows are counted", len(n.extentsPerWindow))
	}
}
