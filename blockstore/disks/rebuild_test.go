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
	fx := newFixture(t)
	fx.options.First.SegmentBytes = 1 << 16
	fx.reopen()
	fx.putExtents()

	unmountedDir := fx.unmount(fx.diskB)
	fx.pollAllDisks()
	must(t, os.RemoveAll(filepath.Join(fx.stateDir(fx.memberAt(fx.diskB).id), "index")))
	fx.clockOffset.Add(int64(fx.options.Grace))
	fx.moveStoreFolder(unmountedDir, fx.diskB)

	reports := 0
	fx.opened.Store(false) // so that OnReplay is called
	fx.Store.opts.First.OnReplay = func(segment.ReplayProgress) bool {
		if info := fx.diskInfo(fx.diskB); !fx.IsAwaitingDisk() || fx.AllDisksInUse() ||
			!strings.Contains(info.ProblemText(fx.diskB), "being rebuilt") {
			t.Errorf("during the rebuild: awaited %t, %+v", fx.IsAwaitingDisk(), info)
		}
		fx.clockOffset.Add(int64(fx.options.Grace + time.Second))
		if fx.IsAwaitingDisk() || fx.diskInfo(fx.diskB).Rebuilds {
			t.Error("a rebuild that stands still is awaited beyond the grace time")
		}
		reports++
		return reports > 1
	}

	fx.pollDisk(fx.memberAt(fx.diskB))
	if fx.diskInfo(fx.diskB).State != Missing {
		t.Errorf("after a stopped rebuild: %+v", fx.diskInfo(fx.diskB))
	}

	fx.pollAllDisks()
	fx.requireMissing(0)
	if reports < 2 || !fx.AllDisksInUse() {
		t.Errorf("%d reports, %+v", reports, fx.Disks())
	}
}

func TestRebuildDoesNotDelayTheRepairOfAnotherDisk(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.unmount(fx.diskB)
	fx.unmount(fx.diskC)
	fx.pollAllDisks()

	fx.clockOffset.Add(int64(fx.options.Grace))
	fx.onReplay(fx.memberAt(fx.diskB), segment.ReplayProgress{})
	if fx.IsAwaitingDisk() {
		t.Error("a missing disk is awaited beyond its grace time")
	}
}
