package repair

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
)

// offsiteOnlyJob frees the on-site replicas of overwritten or deleted data that only off-site snapshots still need.
// When such a snapshot is published, the job hands its data back to repair. No drop check is needed: without the
// snapshot, these replicas would already be gone.
func (j *Jobs) offsiteOnlyJob() job.Job {
	return job.Job{
		Name:     "old bytes of far states",
		Failure:  "old data of off-site snapshots stays at the main site",
		Every:    time.Second,
		Pause:    time.Second,
		PauseMax: time.Minute,
		Begin:    j.Offsite.changedShadows.MarkAll,
		Step: func(ctx context.Context) (job.StepResult, error) {
			err := j.repairer.updateOffsiteOnly(ctx, &j.Offsite.changedShadows)
			if err != nil {
				j.Offsite.changedShadows.MarkAll()
			}
			return stepResult(err)
		},
	}
}

// updateOffsiteOnly re-evaluates the changed records of shadow files, or all of them if changed asks for a full scan.
func (rp *Repairer) updateOffsiteOnly(ctx context.Context, changed *job.DirtySet[meta.ExtentScanCursor]) error {
	positions, scanAll := changed.Take(compareCursors)
	for chunk := range slices.Chunk(positions, meta.FarOnlyMax) {
		if err := rp.proposeOffsiteOnly(ctx, func(*meta.StateView) ([]meta.ExtentScanCursor, error) {
			return chunk, nil
		}); err != nil {
			return err
		}
	}
	for pos := (meta.ExtentScanCursor{}); scanAll; {
		scanAll = false
		if err := rp.proposeOffsiteOnly(ctx, func(v *meta.StateView) ([]meta.ExtentScanCursor, error) {
			positions, err := v.ShadowRecordCursors(pos)
			if len(positions) > 0 {
				pos = positions[len(positions)-1]
				scanAll = true
			}
			return positions, err
		}); err != nil {
			return err
		}
	}
	return nil
}

// proposeOffsiteOnly proposes a meta.KeepFarOnly for the records that find returns. It skips find if the drive has
// never had an off-site snapshot.
func (rp *Repairer) proposeOffsiteOnly(
	ctx context.Context, find func(*meta.StateView) ([]meta.ExtentScanCursor, error),
) error {
	began := time.Now()
	v, err := rp.opts.View()
	if err != nil {
		return err
	}

	var positions []meta.ExtentScanCursor
	var op meta.KeepFarOnly
	snapshots, err := v.FarStates()
	if err == nil && snapshots.Last != 0 {
		positions, err = find(v)
	}
	if err == nil && len(positions) > 0 {
		op, err = v.PlanFarOnly(positions)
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
