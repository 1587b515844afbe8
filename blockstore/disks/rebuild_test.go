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
	r := newRig(t)
	r.o.First.SegmentBytes = 1 << 16
	r.reopen()
	r.fill()

	away := r.unmount(r.b)
	r.lookAtAll()
	must(t, os.RemoveAll(filepath.Join(r.stateDir(r.memberAt(r.b).id), "index")))
	r.later.Add(int64(r.o.Grace))
	r.move(away, r.b)

	reports := 0
	r.opened.Store(false) // so that the test hears of the progress
	r.Store.opts.First.OnReplay = func(segment.ReplayProgress) bool {
		if i := r.info(r.b); !r.IsAwaitingDisk() || r.AllDisksInUse() ||
			!strings.Contains(i.ProblemText(r.b), "being rebuilt") {
			t.Errorf("during the rebuild: awaited %t, %+v", r.IsAwaitingDisk(), i)
		}
		r.later.Add(int64(r.o.Grace + time.Second))
		if r.IsAwaitingDisk() || r.info(r.b).Rebuilds {
			t.Error("a rebuild that stands still is awaited beyond the grace time")
		}
		reports++
		return reports > 1
	}

	r.pollDisk(r.memberAt(r.b))
	if r.info(r.b).State != Missing {
		t.Errorf("after a stopped rebuild: %+v", r.info(r.b))
	}

	r.lookAtAll()
	r.lacks(0)
	if reports < 2 || !r.AllDisksInUse() {
		t.Errorf("%d reports, %+v", reports, r.Disks())
	}
}

func TestRebuildDoesNotDelayTheRepairOfAnotherDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.unmount(r.b)
	r.unmount(r.c)
	r.lookAtAll()
	r.later.Add(int64(r.o.Grace))
	r.onReplay(r.memberAt(r.b), segment.ReplayProgress{})
	if r.IsAwaitingDisk() {
		t.Error("a missing disk is awaited beyond its grace time")
	}
}
