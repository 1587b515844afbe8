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
	m := disktest.Attach(t, t.TempDir())
	d := disk.Dir(m.Root())
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	reopen := func() {
		t.Helper()
		l := mustOpen(t, d)
		m.MustBeDurable()
		must(l.Close())
		m.Settle() // the mark of a clean end needs no sync
	}

	m.CutEverywhere(reopen, func(left string, _ bool) { must(mustOpen(t, disk.Dir(left)).Close()) })
	m.Unsync()
	reopen()

	first := filepath.Join(m.Root(), segmentName(1))
	torn, err := os.ReadFile(first)
	must(err)
	torn[len(torn)-1]++
	must(os.WriteFile(first, torn, 0))
	reopen()

	must(Discard(d))
	m.MustBeDurable()
}

// Without the name of its owner, a log with a segment is refused.
func TestPowerCutLeavesNoSegmentWithoutAnOwner(t *testing.T) {
	m := disktest.Attach(t, t.TempDir())
	m.Before(func(c disk.Syscall) error {
		if c.Op == disk.OpOpen && filepath.Base(c.Path) == segmentName(1) {
			m.MustBeDurable()
		}
		return nil
	})
	mustOpen(t, disk.Dir(m.Root())).Close()
}
