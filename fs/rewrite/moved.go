package rewrite

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	movedBatch  = 256 // inodes per view
	movedOpsMax = 16  // ops under way
)

// RelayoutMoved passes the layouts of moved directories on to their entries, and those of moved files to their extents.
// Repair then makes the copies.
func (rw *Rewriter) RelayoutMoved(ctx context.Context) error {
	for _, stage := range []meta.MoveStage{meta.MovedDirs, meta.MovedFiles} {
		for {
			list, err := rw.listMoved(stage, 0)
			if err == nil {
				err = rw.relayoutAll(ctx, list)
			}
			if err != nil {
				return err
			}
			if len(list) == 0 {
				break
			}
		}
	}
	return nil
}

// ConvertMoved converts the moved files whose stripes have less parity than their new layouts ask for, at a rate in
// bytes a second. Files stay listed while another try may succeed. If the members are too few or too full, the files
// are left to the usual conversion.
func (rw *Rewriter) ConvertMoved(ctx context.Context, rate int64) (lastErr error) {
	for after := meta.Ino(0); ; {
		list, err := rw.listMoved(meta.MovedStripes, after)
		if err != nil || len(list) == 0 {
			return errors.Join(lastErr, err)
		}
		after = list[len(list)-1]
		result, err := rw.Convert(ctx, ConvertOptions{Before: time.Now().Add(clock.SkewMax), Rate: rate, Files: list})
		if errors.Is(err, fault.NoSpace) || (err == nil && result.Left == 0 && !result.HasRecent) {
			err = rw.relayoutAll(ctx, list)
		}
		if err != nil {
			return err
		}
		if result.Err != nil {
			lastErr = result.Err
		}
	}
}

func (rw *Rewriter) listMoved(stage meta.MoveStage, after meta.Ino) ([]meta.Ino, error) {
	v, err := rw.repairOpts.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return v.Moved(stage, after, movedBatch)
}

// relayoutAll proposes one PropagateLayout for each inode.
func (rw *Rewriter) relayoutAll(ctx context.Context, list []meta.Ino) error {
	var group errgroup.Group
	group.SetLimit(movedOpsMax)
	for _, ino := range list {
		group.Go(func() error {
			_, err := rw.repairOpts.Propose(ctx, meta.PropagateLayout{Dir: ino})
			return err
		})
	}
	return group.Wait()
}
