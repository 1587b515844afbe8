package rewrite

import (
	"cmp"
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
)

const (
	defragAfter        = time.Minute // default of Options.DefragAfter
	defragRate         = 32 << 20    // bytes/s
	fragmentedQueueMax = 64          // windows queued for fragmentedJob; the leader's walk finds the rest
)

// defragJob periodically rewrites fragmented windows. After a first walk over the whole drive, it follows the changes.
func (j *Jobs) defragJob() job.Job {
	quietPeriod := cmp.Or(j.opts.DefragAfter, defragAfter)
	step := func(ctx context.Context) (job.StepResult, error) {
		began := time.Now()
		bytes, sawRecent, err := j.rewriter.Defragment(ctx, &j.Changes, quietPeriod, defragRate)
		j.defragByteCount.Add(bytes)
		if bytes > 0 {
			j.log.Info("defragmented", "bytes", bytes, "took", time.Since(began).Round(time.Millisecond))
		}
		if err != nil || sawRecent {
			return job.More, err
		}
		return job.Done, nil
	}
	return job.Job{
		Name:     "defragmentation",
		Every:    max(quietPeriod/2, job.ShortInterval),
		OnChange: true,
		Step:     step,
		Failure:  "the walk for defragmentation ended early",
	}
}

// DefragmentedBytes returns the number of bytes that this peer has defragmented.
func (j *Jobs) DefragmentedBytes() int64 { return j.defragByteCount.Load() }

// QueueFragmented queues a window that this peer's mount has written in many pieces. It never blocks.
func (j *Jobs) QueueFragmented(ino meta.Ino, off int64) {
	select {
	case j.fragmentedWindows <- fileWindow{ino, off}:
	default:
	}
}

// fragmentedJob rewrites the queued windows at once.
func (j *Jobs) fragmentedJob() job.Job {
	return job.Job{
		Name:      "fragmented windows",
		EveryPeer: true,
		Step: func(ctx context.Context) (job.StepResult, error) {
			select {
			case <-ctx.Done():
			case w := <-j.fragmentedWindows:
				bytes, err := j.rewriter.DefragmentWindow(ctx, w.ino, w.off)
				j.defragByteCount.Add(bytes)
				if err != nil && ctx.Err() == nil {
					j.log.Debug("a window with many pieces was not defragmented", "ino", w.ino, "off", w.off, "err",
						err)
				}
			}
			return job.Done, nil
		},
	}
}
