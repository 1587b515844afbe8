package meta_test

import (
	"fmt"
	"testing"

	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

func newDriveWithSmallBackup(t *testing.T) *closingDrive {
	d := newClosingDrive(t, level.Newest)
	_, err := d.Apply(t.Context(), meta.AddBacklinks{})
	d.must(err)
	d.run("mkdir 755 small; mkdir 755 small/d; touch 644 small/d/f; touch 644 small/d/g; mkdir 755 other")
	d.run("snapshot small/backup; snapshot other/s; chmod 600 small/d/f; rm small/d/g; deny small/d/f")
	return d
}

// Each run of a backup replaces its snapshot.
func TestPruningAfterASmallSnapshotReadsNoUnrelatedHistory(t *testing.T) {
	countReads := func(others int) int {
		d := newDriveWithSmallBackup(t)
		for i := range others {
			d.run(fmt.Sprintf("touch 644 other/%d", i))
		}
		pruner := d.newPruner()

		d.run("drop small/backup")
		reads := pruner.prune()

		d.checkNothingLeftToPrune()
		return reads
	}

	if few, many := countReads(1), countReads(500); many > few {
		t.Errorf("%d reads with 500 unrelated files, and %d with one", many, few)
	}
}

// The tree of a deleted snapshot is wrong in these cases, so it must not decide what is pruned.
func TestPruningAfterAnUnreadableSnapshotLeavesNothing(t *testing.T) {
	t.Run("no history was saved for a while", func(t *testing.T) {
		d := newDriveWithSmallBackup(t)
		pruner := d.newPruner()

		d.run("drop small/backup; drop other/s; mv small/d d; snapshot small/new")
		pruner.prune()

		d.checkNothingLeftToPrune()
	})

	t.Run("it was deleted during a pass", func(t *testing.T) {
		d := newDriveWithSmallBackup(t)
		pruner := d.newPruner()
		for i := range meta.DropMax * 3 { // their keys take a whole step, and come before those of the move
			d.run(fmt.Sprintf("mkdir 755 other/%d; deny other/%[1]d", i))
		}
		d.run("mv small/d other/d")

		pruner.pruner.Follow(&pruner.tracker)
		op, _, err := pruner.pruner.Next(metatest.CountingView(d.Machine(), new(int)))
		d.must(err)
		_, err = d.Apply(t.Context(), op)
		d.must(err)
		d.run("drop small/backup")
		d.prunePass(&pruner.pruner)
		pruner.prune()

		d.checkNothingLeftToPrune()
	})
}

// checkNothingLeftToPrune compares the history with the result of a pass that reads all of it.
func (d *closingDrive) checkNothingLeftToPrune() {
	d.t.Helper()
	before := d.countKeys("H")
	d.prunePass(new(meta.HistoryPruner))
	if after := d.countKeys("H"); after != before {
		d.t.Errorf("%d versions are left, want %d", before, after)
	}
}
