package upkeep

import (
	"context"

	"dfs/blockstore/disk"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// latestViewFunc is the type of repair.OrphanSweeper.LatestView.
type latestViewFunc = func(context.Context) ([]uint64, *meta.StateView, error)

// blockSweepIfRestored wraps latest so that it fails while this peer may have been restored from a backup. After a
// restore, the extents of newer files on a disk that was not restored would look like orphans.
func (sm *StoreMaintainer) blockSweepIfRestored(latest latestViewFunc) latestViewFunc {
	return func(ctx context.Context) ([]uint64, *meta.StateView, error) {
		if !sm.HistoryConfirmed() {
			return nil, nil, fault.New("sweep", fault.Busy, "a storing member has not compared its history yet")
		}
		if err := sm.checkNoQuarantine(ctx); err != nil {
			return nil, nil, err
		}
		return latest(ctx)
	}
}

// checkNoQuarantine returns an error if an additional disk has a quarantined checkpoint, which was newer than the
// state.
func (sm *StoreMaintainer) checkNoQuarantine(ctx context.Context) error {
	for _, d := range sm.Blocks.ExtraDisks() {
		if err := d.Use(ctx, func() error {
			if quarantined := disk.QuarantineDirs(d.Dir()); len(quarantined) > 0 {
				return fault.New("sweep", fault.Busy, "%s may name orphaned extents; remove it once nobody needs it",
					quarantined[0])
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
