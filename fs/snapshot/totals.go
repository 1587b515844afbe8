package snapshot

import (
	"context"
	"sync/atomic"
	"time"

	"dfs/cluster/clock"
	"dfs/cluster/job"
	"dfs/cluster/level"
	"dfs/fs/meta"
)

const (
	countEvery = time.Second
	countRest  = 50 // the pause after a count, as a multiple of its duration
)

// Totals describe all snapshots and schedules of a drive.
type Totals struct {
	Count                       int
	Held                        *int64 // bytes that only snapshots hold; nil: not counted yet
	Schedules, Resting, Overdue int    // a schedule rests while its directory is gone
}

// Counter knows the Totals. Counting the bytes reads the whole history, so it does that in the background.
type Counter struct {
	View    func() (*meta.Image, error)
	Changes func() uint64 // meta.HistoryChanges.Count

	held    atomic.Pointer[int64]
	counted uint64 // Changes before the last count; used only by the job
}

// Job returns the work of c for the runner.
func (c *Counter) Job() job.Job {
	return job.Job{Name: "size of snapshots", Level: level.Safety, Every: countEvery, EveryPeer: true, Step: c.count,
		Failure: "the size of the snapshots is not known"}
}

func (c *Counter) count(ctx context.Context) (job.Result, error) {
	began, changes := time.Now(), c.Changes()
	if changes == c.counted {
		return job.Done, nil
	}
	defer func() { clock.Sleep(ctx, countRest*time.Since(began)) }()
	v, err := c.View()
	if err != nil {
		return job.Done, nil // the state is being fetched
	}
	defer v.Close()
	var held int64
	all, err := v.Snapshots()
	if err == nil {
		held, err = v.Held(all)
	}
	if err == nil {
		c.counted = changes
	}
	if err != nil || len(all) == 0 {
		c.held.Store(nil)
	} else {
		c.held.Store(&held)
	}
	return job.Done, err
}

// Totals returns the present numbers, and the bytes of the last count.
func (c *Counter) Totals(now time.Time) (t Totals, err error) {
	v, err := c.View()
	if err != nil {
		return t, err
	}
	defer v.Close()
	all, err := v.Snapshots()
	if err != nil {
		return t, err
	}
	if t.Count, t.Held = len(all), c.held.Load(); t.Count == 0 {
		t.Held = new(int64)
	}
	plans, err := plansOf(v)
	for _, p := range plans {
		if t.Schedules++; p.gone {
			t.Resting++
		} else if p.overdue(now) {
			t.Overdue++
		}
	}
	return t, err
}

// Unneeded returns the bytes that are kept for snapshots, although none needs them any more. They are freed soon.
func Unneeded(v *meta.Image) (int64, error) { return v.Held([]meta.Snapshot{{}}) } // no snapshot has the number 0
