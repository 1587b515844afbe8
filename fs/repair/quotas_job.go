package repair

import (
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
)

const quotaDirsPerOp = 256 // directories in one op

// quotasJob counts the files below directories whose quota was set or removed.
func (j *Jobs) quotasJob() job.Job {
	return job.Job{
		Name:     "quotas",
		OnChange: true,
		Pause:    job.ShortInterval,
		PauseMax: time.Minute,
		Step:     j.countTrees,
		Failure:  "the files below a new quota are not counted yet",
	}
}

// countTrees goes round the listed directories until none is left. One of them may have to wait for the others.
func (j *Jobs) countTrees(ctx context.Context) (job.StepResult, error) {
	for after := meta.Ino(0); ; {
		v, err := j.repairer.opts.View()
		if err != nil {
			return job.Retry, err
		}

		list, err := v.DirsAwaitingCount(after, quotaDirsPerOp)
		v.Close()
		switch {
		case err != nil:
			return job.Retry, err
		case len(list) == 0 && after == 0:
			return job.Done, nil
		case len(list) == 0:
			after = 0
			continue
		}

		if _, err := j.repairer.opts.Propose(ctx, meta.CountQuotaTrees{Dirs: list}); err != nil {
			return job.Retry, err
		}
		after = list[len(list)-1]
	}
}
