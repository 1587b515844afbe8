package repair

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/job"
	"dfs/cluster/level"
	"dfs/fs/meta"
)

// farOnlyJob frees the near copies of old bytes that only far states need, and has those of a published state repaired
// again. It needs no Gate: without the far states these copies would be gone already.
func (j *Jobs) farOnlyJob() job.Job {
	return job.Job{Name: "old bytes of far states", Failure: "old bytes of far states stay on the near peers",
		Level: level.Programs, Every: time.Second, Pause: time.Second, PauseMax: time.Minute,
		Begin: j.Late.shadows.MarkAll, Step: func(ctx context.Context) (job.StepResult, error) {
			err := j.repairer.keepFarOnly(ctx, &j.Late.shadows)
			if err != nil {
				j.Late.shadows.MarkAll()
			}
			return stepResult(err)
		}}
}

func (rp *Repairer) keepFarOnly(ctx context.Context, changed *job.DirtySet[meta.ExtentScanCursor]) error {
	places, everything := changed.Take(compareCursors)
	for chunk := range slices.Chunk(places, meta.FarOnlyMax) {
		if err := rp.proposeFarOnly(ctx, func(*meta.MaintenanceQueryView) ([]meta.ExtentScanCursor, error) {
			return chunk, nil
		}); err != nil {
			return err
		}
	}
	for pos := (meta.ExtentScanCursor{}); everything; {
		everything = false
		if err := rp.proposeFarOnly(ctx, func(v *meta.MaintenanceQueryView) ([]meta.ExtentScanCursor, error) {
			some, err := v.ShadowRecordCursors(pos)
			if len(some) > 0 {
				pos = some[len(some)-1]
				everything = true
			}
			return some, err
		}); err != nil {
			return err
		}
	}
	return nil
}

// proposeFarOnly proposes the op for the records that find returns, unless the drive has never had a far state.
func (rp *Repairer) proposeFarOnly(
	ctx context.Context, find func(*meta.MaintenanceQueryView) ([]meta.ExtentScanCursor, error),
) error {
	began := time.Now()
	v, err := rp.opts.View()
	if err != nil {
		return err
	}

	var places []meta.ExtentScanCursor
	var op meta.KeepFarOnly
	f, err := v.FarStates()
	if err == nil && f.Last != 0 {
		places, err = find(v)
	}
	if err == nil && len(places) > 0 {
		op, err = v.PlanFarOnly(places)
	}
	v.Close()
	if err != nil {
		return err
	}

	if len(op.Leave)+len(op.Return) == 0 {
		return job.Throttle(ctx, began)
	}
	_, err = rp.opts.Propose(ctx, op)
	return err
}
