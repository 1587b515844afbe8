package repair

import (
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/cluster/level"
	"dfs/fs/trash"
)

// trashJob turns entries of the trash into orphans when their time has come.
func (j *Jobs) trashJob() job.Job {
	began := time.Now()
	k := &trash.Keeper{Running: func() time.Duration { return time.Since(began) },
		View: j.k.o.View, Propose: j.k.o.Propose, Members: j.c.Roster, Cramped: j.c.Cramped,
		Stuck: func() bool { return j.stuck.Load() && j.c.Safety().Repairable.Extents > 0 },
		Event: j.c.Event, Now: time.Now, Changes: &j.Trash}
	return job.Job{Name: "trash", Level: level.Safety, Begin: k.Begin, Failure: "the trash is not cleared",
		Step: func(ctx context.Context) (job.Result, error) {
			ctx, cancel := context.WithTimeout(ctx, reapWithin)
			defer cancel()
			_, err := k.Step(ctx)
			return job.More, err
		}}
}
