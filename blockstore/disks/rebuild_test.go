package disks

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/blockstore/segment"
)

func TestDiskIsAwaitedWhileItsIndexIsRebuilt(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.options.First.SegmentBytes = 1 << 16
	r.reopen()
	r.putExtents()

	away := r.unmount(r.diskB)
	r.pollAllDisks()
	must(t, os.RemoveAll(filepath.Join(r.stateDir(r.memberAt(r.diskB).id), "index")))
	r.clockOffset.Add(int64(r.options.Grace))
	r.moveStoreFolder(away, r.diskB)

	reports := 0
	r.opened.Store(false) // so that the test hears of the progress
	r.Store.opts.First.OnReplay = func(segment.ReplayProgress) bool {
		if i := r.diskInfo(r.diskB); !r.IsAwaitingDisk() || r.AllDisksInUse() ||
			!strings.Contains(i.ProblemText(r.diskB), "being rebuilt") {
			t.Errorf("during the rebuild: awaited %t, %+v", r.IsAwaitingDisk(), i)
		}
		r.clockOffset.Add(int64(r.options.Grace + time.Second))
		if r.IsAwaitingDisk() || r.diskInfo(r.diskB).Rebuilds {
			t.Error("a rebuild that stands still is awaited beyond the grace time")
		}
		reports++
		return reports > 1
	}

	r.pollDisk(r.memberAt(r.diskB))
	if r.diskInfo(r.diskB).State != Missing {
		t.Errorf("after a stopped rebuild: %+v", r.diskInfo(r.diskB))
	}

	r.pollAllDisks()
	r.requireMissing(0)
	if reports < 2 || !r.AllDisksInUse() {
		t.Errorf("%d reports, %+v", reports, r.Disks())
	}
}

func TestRebuildDoesNotDelayTheRepairOfAnotherDisk(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.unmount(r.diskB)
	r.unmount(r.diskC)
	r.pollAllDisks()

	r.clockOffset.Add(int64(r.options.Grace))
	r.onReplay(r.memberAt(r.diskB), segment.ReplayProgress{})
	if r.IsAwaitingDisk() {
		t.Error("a missing disk is awaited beyond its grace time")
	}
}
