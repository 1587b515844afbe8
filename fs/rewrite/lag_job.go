package rewrite

import (
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
)

// lagJob keeps the meta.LayoutLag true, and removes it when no piece lags any more.
func (j *Jobs) lagJob() job.Job {
	var searched uint64 // the LayoutLag.Noted of the last complete search
	return job.Job{
		Name:     "lagging data",
		Begin:    func() { searched = 0 },
		OnChange: true,
		Pause:    convertRetryPause,
		PauseMax: time.Minute,
		Failure:  "cannot tell whether all data is as safe as its layout",
		Step: func(ctx context.Context) (job.StepResult, error) {
			if err := j.rewriter.followLag(ctx, &searched); err != nil {
				return job.Retry, err
			}
			return job.Done, nil
		},
	}
}

// followLag is one step of lagJob. While the last search's example awaits its conversion, it reads only that piece.
func (rw *Rewriter) followLag(ctx context.Context, searched *uint64) error {
	if lag, err := rw.layoutLag(); err != nil || lag.Noted == 0 {
		return err
	}

	// The propagation notes further lags, so it comes first. It also ends a lag whose layout was lowered again.
	if _, err := rw.Relayout(ctx); err != nil {
		return err
	}
	lag, err := rw.layoutLag()
	if err != nil || lag.Noted == 0 {
		return err
	}

	if lag.Noted == *searched {
		pieces, err := rw.firstLaggingPieces([]meta.FileOffset{lag.Example})
		if err != nil || (len(pieces) > 0 && pieces[0].Failures == lag.Failures && awaitsConversion(pieces[0])) {
			return err
		}
	}

	if err := rw.SearchLag(ctx, lag); err != nil {
		return err
	}
	*searched = lag.Noted
	return nil
}

func (rw *Rewriter) layoutLag() (meta.LayoutLag, error) {
	v, err := rw.repairOpts.View()
	if err != nil {
		return meta.LayoutLag{}, err
	}
	defer v.Close()
	return v.LayoutLag()
}
