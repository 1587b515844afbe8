package repair_test

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/repair"
	"dfs/fs/upkeep"
	"dfs/net/clock"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

type idleDisk struct{}

func (idleDisk) UsableCount() int                          { return 1 }
func (idleDisk) DiskOf(context.Context, blockstore.ID) int { return 0 }
func (idleDisk) InUse(int) bool                            { return false }

// simulatedDisks are hard disks that have every extent, and serve one request at a time.
type simulatedDisks struct {
	blockstore.Mender
	diskLocks               []chan struct{}
	readTime                time.Duration // the time to read one extent
	inUse                   bool
	reads, overlappingReads atomic.Int64 // all reads of the scrub, and those that found their disk busy
}

const extentReadTime = 8300*time.Microsecond + fullExtentBytes*time.Second/150e6

func (s *simulatedDisks) UsableCount() int { return len(s.diskLocks) }
func (s *simulatedDisks) DiskOf(_ context.Context, id blockstore.ID) int {
	return int(id[2]) % len(s.diskLocks)
}
func (s *simulatedDisks) InUse(int) bool { return s.inUse }

func (s *simulatedDisks) serve(disk int, d time.Duration) {
	s.diskLocks[disk] <- struct{}{}
	time.Sleep(d)
	<-s.diskLocks[disk]
}

func (s *simulatedDisks) Examine(ctx context.Context, id blockstore.ID) (blockstore.ExtentHealth, error) {
	s.reads.Add(1)
	s.overlappingReads.Add(int64(len(s.diskLocks[s.DiskOf(ctx, id)])))
	s.serve(s.DiskOf(ctx, id), s.readTime)
	return blockstore.ExtentHealth{Blocks: blockstore.MaxBlocks, Live: blockset.Of(0, blockstore.MaxBlocks)}, nil
}

// newScrubOnDisks returns a scrubber for the given numbers of disks and full extents, with the default hours.
func newScrubOnDisks(t *testing.T, hardDisks *simulatedDisks, disks, extents int) *scrubFixture {
	r := newRig(t, 1)
	ino := r.createFile("f", placement.Layout{Copies: 1})
	var pieces []pool.WrittenExtent
	for i := range extents {
		span := blockstore.Span{Extent: blockstore.ID{1, byte(i >> 8), byte(i)}, Count: blockstore.MaxBlocks}
		pieces = append(pieces, pool.WrittenExtent{
			Off:      int64(i) * fullExtentBytes,
			Span:     span,
			Location: placement.ExtentLocation{Data: 1, Peers: r.ids},
		})
		if len(pieces) == 256 || i == extents-1 {
			r.mustApply(r.commitOp(ino, 0, pieces))
			pieces = nil
		}
	}

	for range disks {
		hardDisks.diskLocks = append(hardDisks.diskLocks, make(chan struct{}, 1))
	}

	scrub := newScrubFixture(r, repair.ScrubState{})
	scrub.Store = hardDisks
	scrub.Disks = hardDisks
	scrub.Window.Hours = upkeep.DefaultHours
	scrub.StoredBytes = func() int64 { return int64(extents) * fullExtentBytes }
	return scrub
}

func TestScrubYieldsToForegroundReads(t *testing.T) {
	rng := rand.New(rand.NewPCG(uint64(testenv.Seed(t)), 0))
	for _, stored := range []int64{8e12, 20e12} {
		for _, pause := range []time.Duration{1, 400 * time.Millisecond} {
			clocktest.Run(t, func(t *testing.T) {
				const photos, requests, requestTime = 200, 3, 13 * time.Millisecond
				disks := &simulatedDisks{readTime: extentReadTime, inUse: true}
				scrub := newScrubOnDisks(t, disks, 1, 2000)
				scrub.StoredBytes = func() int64 { return stored }
				time.Sleep(time.Until(scrub.Window.Next()))

				var spent time.Duration
				scrub.runDuring(func() {
					for range photos {
						time.Sleep(time.Duration(rng.Int64N(int64(pause))))
						start := time.Now()
						for range requests {
							disks.serve(0, requestTime)
						}
						spent += time.Since(start)
					}
				})

				slowdown := float64(spent) / float64(photos*requests*requestTime)
				t.Logf("%d bytes: %.2f times slower beside %d reads", stored, slowdown, disks.reads.Load())
				if slowdown > 1.5 || disks.reads.Load() < 20 {
					t.Fail()
				}
			})
		}
	}
}

// The reads take 12, 72 and 200 hours in total, and the maintenance windows add up to 39.
func TestScrubOfADiskThatIsNeverIdleEndsInTime(t *testing.T) {
	testenv.NeedAll(t, "it scrubs for weeks")
	const extents = 12_000
	for _, totalReadTime := range []time.Duration{12 * time.Hour, 72 * time.Hour, 200 * time.Hour} {
		clocktest.RunFor(t, 30*clock.Day, func(t *testing.T) {
			disks := &simulatedDisks{readTime: totalReadTime / extents, inUse: true}
			scrub := newScrubOnDisks(t, disks, 1, extents)
			time.Sleep(time.Until(scrub.Window.Next()))
			scrub.runDuring(func() { time.Sleep(14*clock.Day - time.Hour) })
			if st := scrub.State(); st.Passes != 1 || disks.reads.Load() != extents {
				t.Errorf("%v: %d reads: %+v", totalReadTime, disks.reads.Load(), st)
			}
		})
	}
}

func TestScrubReadsDisksInParallel(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const extents = 2000
		disks := &simulatedDisks{readTime: extentReadTime}
		scrub := newScrubOnDisks(t, disks, 4, extents)
		scrub.Start()
		scrub.runDuring(func() { time.Sleep(extents * extentReadTime / 4) })
		scrub.runDuring(func() { time.Sleep(extents * extentReadTime / 4) })
		if st := scrub.State(); st.Passes != 1 || st.Extents != extents || disks.reads.Load() < extents ||
			disks.overlappingReads.Load() > 0 {
			t.Errorf("%d reads, %d beside another one: %+v", disks.reads.Load(), disks.overlappingReads.Load(), st)
		}
	})
}
