package snapshot

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/net/clock"
)

const (
	countInterval   = time.Second
	countPauseRatio = 50 // the pause after a count, as a multiple of its duration
	// groupSize is the range of inode numbers whose shadows are counted together. It saves memory.
	groupSize = 256
)

// Summary describes all snapshots and schedules of a drive.
type Summary struct {
	Count                       int
	Held                        *int64 // bytes that only snapshots hold; nil: not counted yet
	Schedules, Resting, Overdue int    // a schedule rests while its directory is gone
}

// SizeCounter knows the Totals. It counts the bytes in the background: those of all shadows at first, and then those of
// the groups in which one has changed.
type SizeCounter struct {
	View    func() (*meta.StateView, error)
	Changes *meta.SnapshotChangeTracker // subscribed to the state

	heldBytes atomic.Pointer[int64]

	// used only by the job
	countedChanges uint64             // count of the changes before the last step
	bytesByGroup   map[meta.Ino]int64 // bytes of the shadows by their numbers divided by groupSize
	totalBytes     int64
}

// Job returns the work of c for the runner.
func (c *SizeCounter) Job() job.Job {
	return job.Job{
		Name:      "size of snapshots",
		Every:     countInterval,
		EveryPeer: true,
		Step:      c.count,
		Failure:   "the size of the snapshots is not known",
	}
}

func (c *SizeCounter) count(ctx context.Context) (job.StepResult, error) {
	began := time.Now()
	changes := c.Changes.Count()
	if changes == c.countedChanges {
		return job.Done, nil
	}
	defer func() { clock.Sleep(ctx, countPauseRatio*time.Since(began)) }()
	changed, recountAll := c.Changes.Shadows.Take(cmp.Compare[meta.Ino])
	v, err := c.View()
	if err != nil {
		c.Changes.Shadows.MarkAll()
		return job.Done, nil // the state is being fetched
	}
	defer v.Close()

	all, err := v.Snapshots()
	if err == nil {
		err = c.recount(v, changed, recountAll)
	}
	if err == nil {
		c.countedChanges = changes
	} else {
		c.Changes.Shadows.MarkAll()
	}

	if err != nil || len(all) == 0 {
		c.heldBytes.Store(nil)
		return job.Done, err
	}
	c.heldBytes.Store(new(c.totalBytes))
	return job.Done, job.Count(ctx, nil)
}

// recount counts the groups of the changed shadows, which are in order, or else all.
func (c *SizeCounter) recount(v *meta.StateView, changed []meta.Ino, recountAll bool) error {
	add := func(n meta.Inode) {
		bytes := int64(n.Blocks) * blockstore.Size
		c.bytesByGroup[n.Ino/groupSize] += bytes
		c.totalBytes += bytes
	}
	if recountAll {
		c.bytesByGroup = map[meta.Ino]int64{}
		c.totalBytes = 0
		return v.EachShadow(0, math.MaxUint64, add)
	}
	for _, ino := range slices.CompactFunc(changed, func(a, b meta.Ino) bool { return a/groupSize == b/groupSize }) {
		group := ino / groupSize
		c.totalBytes -= c.bytesByGroup[group]
		delete(c.bytesByGroup, group)
		if err := v.EachShadow(group*groupSize, (group+1)*groupSize, add); err != nil {
			return err
		}
	}
	return nil
}

// Totals returns the present numbers, and the bytes of the last count.
func (c *SizeCounter) Totals(now time.Time) (t Summary, err error) {
	v, err := c.View()
	if err != nil {
		return t, err
	}
	defer v.Close()

	all, err := v.Snapshots()
	if err != nil {
		return t, err
	}
	t.Count = len(all)
	t.Held = c.heldBytes.Load()
	if t.Count == 0 {
		t.Held = new(int64)
	}

	schedules, err := loadSchedules(v)
	for _, p := range schedules {
		t.Schedules++
		if p.dirRemoved {
			t.Resting++
		} else if p.isOverdue(now) {
			t.Overdue++
		}
	}
	return t, err
}
