package repair

import (
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/net/clock"
)

// backlinksJob adds backlinks (from an inode to its names) to files created by releases that had none.
func (j *Jobs) backlinksJob() job.Job {
	return job.Job{
		Name:     "backlinks",
		OnChange: true,
		Pause:    time.Second,
		PauseMax: time.Minute,
		Step:     j.addBacklinks,
		Failure:  "the names of older files are not indexed",
	}
}

func (j *Jobs) addBacklinks(ctx context.Context) (job.StepResult, error) {
	v, err := j.repairer.opts.View()
	if err != nil {
		return job.Retry, err
	}
	done, err := v.AllBacklinked()
	v.Close()
	for err == nil && !done {
		began := time.Now()
		var r meta.Result
		r, err = j.repairer.opts.Propose(ctx, meta.AddBacklinks{})
		if done = !r.More; !done {
			clock.Sleep(ctx, time.Since(began)) // leave half of the log's throughput to applications
		}
	}
	if err != nil {
		return job.Retry, err
	}
	return job.Done, nil
}
