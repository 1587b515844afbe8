package repair

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/fs/meta"
)

const (
	movedBatch  = 256 // inodes per view
	movedAtOnce = 16  // ops under way
)

// FollowMoves passes the layouts of moved directories on to their entries, and those of moved files to their extents.
// Raise then makes the copies.
func (k *Keeper) FollowMoves(ctx context.Context) error {
	for _, stage := range []meta.MoveStage{meta.MovedDirs, meta.MovedFiles} {
		for {
			list, err := k.moved(stage, 0)
			if err == nil {
				err = k.relayoutAll(ctx, list)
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
func (k *Keeper) ConvertMoved(ctx context.Context, rate int64) (failed error) {
	for after := meta.Ino(0); ; {
		list, err := k.moved(meta.MovedStripes, after)
		if err != nil || len(list) == 0 {
			return errors.Join(failed, err)
		}
		after = list[len(list)-1]
		done, err := k.Convert(ctx, Conversion{Before: time.Now().Add(clock.SkewMax), Rate: rate, Files: list})
		if errors.Is(err, fault.NoSpace) || err == nil && done.Left == 0 && !done.Young {
			err = k.relayoutAll(ctx, list)
		}
		if err != nil {
			return err
		}
		if done.Err != nil {
			failed = done.Err
		}
	}
}

func (k *Keeper) moved(stage meta.MoveStage, after meta.Ino) ([]meta.Ino, error) {
	v, err := k.o.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return v.Moved(stage, after, movedBatch)
}

// relayoutAll proposes one Relayout for each inode.
func (k *Keeper) relayoutAll(ctx context.Context, list []meta.Ino) error {
	var all errgroup.Group
	all.SetLimit(movedAtOnce)
	for _, ino := range list {
		all.Go(func() error {
			_, err := k.o.Propose(ctx, meta.Relayout{Dir: ino})
			return err
		})
	}
	return all.Wait()
}
