package rewrite

import (
	"context"

	"dfs/fs/meta"
)

// Relayout propagates changed directory layouts to all descendants, whose data Convert then converts. It returns the
// number of directories that it has finished.
func (rw *Rewriter) Relayout(ctx context.Context) (dirs int, err error) {
	for ctx.Err() == nil {
		v, err := rw.repairOpts.View()
		if err != nil {
			return dirs, err
		}
		list, err := v.Relayouts(0, 1)
		v.Close()
		if err != nil || len(list) == 0 {
			return dirs, err
		}
		res, err := rw.repairOpts.Propose(ctx, meta.PropagateLayout{Dir: list[0]})
		if err != nil {
			return dirs, err
		}
		if !res.More {
			dirs++
		}
	}
	return dirs, ctx.Err()
}

// PropagateLayouts runs Relayout now, instead of waiting for the leader's next conversion. It works on any peer with
// the admin role.
func (j *Jobs) PropagateLayouts(ctx context.Context) error {
	_, err := j.rewriter.Relayout(ctx)
	return err
}
