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
	movedOpsMax = 16  // concurrent proposals
)

// RelayoutMoved propagates the layouts of the directories that were moved or got a higher replica count to their
// entries, and those of such files to their extents. Repair then creates the missing replicas.
func (rw *Rewriter) RelayoutMoved(ctx context.Context) error {
	for _, stage := range []meta.MoveStage{meta.MovedDirs, meta.RaisedDirs, meta.MovedFiles} {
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

// ConvertMoved converts the moved files whose stripes have less parity than their new layouts require. rate is a limit
// in bytes/s. A file stays on the list of moved files while a retry may succeed. If there are too few members or too
// little space, it is left to the regular conversion.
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
