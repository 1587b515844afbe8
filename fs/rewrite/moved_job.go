package rewrite

import (
	"context"
	"time"

	"dfs/cluster/job"
)

// movedFilesJob applies a higher replica count to files that were moved, or whose layout was changed.
func (j *Jobs) movedFilesJob() job.Job {
	return movedJob("moved files", job.ShortInterval, j.rewriter.RelayoutMoved)
}

// movedStripesJob converts moved files whose stripes have too little parity. That can take long, so it is a separate
// job.
func (j *Jobs) movedStripesJob() job.Job {
	return movedJob("moved stripes", convertRetryPause,
		func(ctx context.Context) error { return j.rewriter.ConvertMoved(ctx, convertRate) })
}

func movedJob(name string, interval time.Duration, follow func(context.Context) error) job.Job {
	step := func(ctx context.Context) (job.StepResult, error) {
		if err := follow(ctx); err != nil {
			return job.Retry, err
		}
		return job.Done, nil
	}
	return job.Job{
		Name:     name,
		Every:    interval,
		Pause:    interval,
		PauseMax: time.Minute,
		Step:     step,
		Failure:  "some files do not have their new layouts yet",
	}
}
