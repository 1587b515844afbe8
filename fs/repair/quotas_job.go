package repair

import (
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
)

const quotaDirsPerOp = 256 // maximum directories per op

// quotasJob recounts the usage of directory trees whose quota was set or removed.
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

// countTrees cycles through the directories that await a count until none is left. It may need several rounds, because
// one directory can depend on another.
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
