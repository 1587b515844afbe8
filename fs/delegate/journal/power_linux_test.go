package journal

import (
	"strings"
	"testing"

	"dfs/blockstore/disk/disktest"
)

// A part of a journal must never count, because a lost record may revoke an earlier one.
func TestPowerCutDuringCloseLeavesAllRecordsOrNone(t *testing.T) {
	m := disktest.Attach(t, t.TempDir())
	j, _ := mustOpen(t, m.Root(), 7, Options{})
	add(t, j, 1, "first")
	add(t, j, 1, strings.Repeat("second", 2000))
	m.CutEverywhere(func() { j.Close() }, func(dir string, done bool) {
		var records int
		if _, left := mustOpen(t, dir, 8, Options{}); len(left) > 0 {
			records = len(left[0].Records)
		}
		if records != 2 && (done || records != 0) {
			t.Fatalf("%d records count; closed: %v", records, done)
		}
	})
}
