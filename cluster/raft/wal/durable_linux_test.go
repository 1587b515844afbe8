package wal

import (
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
)

// A peer makes promises about the log that it has found, even if its predecessor has synced nothing.
func TestOpenAndDiscardSurvivePowerCut(t *testing.T) {
	model := disktest.Attach(t, t.TempDir())
	d := disk.Dir(model.Root())
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	reopen := func() {
		t.Helper()
		l := mustOpen(t, d)
		model.MustBeDurable()
		must(l.Close())
		model.MakeDurable() // the mark of a clean end needs no sync
	}

	model.CutPowerAtEachSync(reopen, func(crashDir string, _ bool) { must(mustOpen(t, disk.Dir(crashDir)).Close()) })
	model.RewriteUnsynced()
	reopen()

	firstSegment := filepath.Join(model.Root(), segmentName(1))
	torn, err := os.ReadFile(firstSegment)
	must(err)
	torn[len(torn)-1]++
	must(os.WriteFile(firstSegment, torn, 0))
	reopen()

	must(Discard(d))
	model.MustBeDurable()
}

// Without the name of its owner, a log with a segment is refused.
func TestPowerCutLeavesNoSegmentWithoutAnOwner(t *testing.T) {
	model := disktest.Attach(t, t.TempDir())
	model.AddHook(func(c disk.Syscall) error {
		if c.Op == disk.OpOpen && filepath.Base(c.Path) == segmentName(1) {
			model.MustBeDurable()
		}
		return nil
	})
	mustOpen(t, disk.Dir(model.Root())).Close()
}
