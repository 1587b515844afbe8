package repair_test

import (
	"context"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/upkeep"
	"dfs/net/clock"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

const fullExtentBytes = blockstore.MaxBlocks * blockstore.Size

// hardDisk simulates a disk that has every extent, and reads each with one seek at 150 MB/s.
type hardDisk struct {
	blockstore.Mender
	reads []time.Time
}

func (d *hardDisk) Examine(context.Context, blockstore.ID) (blockstore.ExtentHealth, error) {
	d.reads = append(d.reads, time.Now())
	time.Sleep(extentReadTime)
	return blockstore.ExtentHealth{Blocks: blockstore.MaxBlocks, Live: blockset.Of(0, blockstore.MaxBlocks)}, nil
}

// The default maintenance window suffices to scrub 8 TB in two weeks, even if the machine is off for two days. The
// store and the window are both scaled down 60 times, so the rates are realistic.
func TestScrubOfLargeDiskStaysWithinMaintenanceHours(t *testing.T) {
	testenv.NeedAll(t, "it scrubs for weeks")
	clocktest.RunFor(t, 30*clock.Day, func(t *testing.T) {
		const scale = 60
		const extents = int(int64(8e12) / scale / fullExtentBytes)
		scrub := newScrubOnDisks(t, &simulatedDisks{}, 1, extents)
		disk := &hardDisk{}
		hours := upkeep.DefaultHours
		hours.Length /= scale
		scrub.Store = disk
		scrub.Window.Hours = hours
		time.Sleep(time.Until(scrub.Window.Next()))

		scrub.runDuring(func() {
			time.Sleep(clock.Day + 12*time.Hour)
			rate, remaining, resumes := scrub.Forecast(scrub.State())
			if rate > 64<<20 || remaining < 10*clock.Day || remaining > 12*clock.Day ||
				time.Until(resumes) != 12*time.Hour {
				t.Errorf("%d bytes a second from %v on, %v left", rate, resumes, remaining)
			}
		})

		time.Sleep(2*clock.Day + 12*time.Hour)
		scrub.runDuring(func() { time.Sleep(10*clock.Day - time.Hour) })
		if st := scrub.State(); st.Passes != 1 || len(disk.reads) != extents {
			t.Errorf("%d of %d extents were read in two weeks: %+v", len(disk.reads), extents, st)
		}
		for _, at := range disk.reads {
			if windowStart, _ := hours.Around(at); at.Sub(windowStart) > hours.Length+time.Second {
				t.Fatalf("a read at %v", at)
			}
		}

		scrub.runDuring(func() {
			scrub.Start()
			time.Sleep(time.Duration(extents) * time.Second / 15) // 16 extents are 64 MiB
		})
		if st := scrub.State(); st.Passes != 2 {
			t.Errorf("a requested pass waits, or is slow: %+v", st)
		}
	})
}

func TestScrubReadsClonesOnce(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, layout := newRig(t, 1), placement.Layout{Copies: 1, UnitBlocks: 1}
		first, between, clone := r.createFile("a", layout), r.createFile("b", layout), r.createFile("c", layout)
		r.mustWrite(first, 0, testBlocks(8, 1))
		r.mustWrite(between, 0, testBlocks(600, 2)) // more than one view
		r.mustApply(meta.CloneRange{Src: first, Dst: clone, N: 8 * blockstore.Size})

		scrub := newScrubFixture(r, repair.ScrubState{})
		store := readCountingStore{r.stores[0], map[blockstore.ID]int{}}
		scrub.Store = store
		scrub.runDuring(func() {
			time.Sleep(time.Minute)
			scrub.Start()
			time.Sleep(time.Minute)
		})
		if n := store.reads[r.extents(clone)[0].Span.Extent]; n != 2 {
			t.Errorf("%d reads in two passes", n)
		}
	})
}
