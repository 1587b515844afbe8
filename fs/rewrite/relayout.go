package rewrite

import (
	"context"

	"dfs/fs/meta"
)

// Relayout gives the entries of directories whose layout has changed the new one, down to the last directory. Convert
// then finds their data. It returns the number of finished directories.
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

// PropagateLayouts does at once the relayouts that wait for the leader's next conversion. It works on every admin.
func (j *Jobs) PropagateLayouts(ctx context.Context) error {
	_, err := j.rewriter.Relayout(ctx)
	return err
}
