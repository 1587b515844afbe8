package repair

import (
	"context"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// FreedBlockDeleter deletes freed blocks from a peer's own store. The state remembers freed blocks until this peer has
// confirmed their deletion. So none are leaked, however often the peer is away.
type FreedBlockDeleter struct {
	Self  cluster.PeerID
	View  func() (*meta.StateView, error)
	Store blockstore.Store

	deletedIndex uint64 // everything freed up to this index is deleted
	syncedIndex  uint64 // up to this index the deletions are synced, too, so that a power cut does not undo them
	needsSync    bool   // blocks were deleted since the last sync
}

const freedSpansPerRead = 4096 // spans read at once

// DeleteFreed deletes the blocks freed up to releasedIndex, which no reader on any mount needs any more. It
// returns the index up to which the deletions are done and synced. Two passes must not overlap.
func (d *FreedBlockDeleter) DeleteFreed(ctx context.Context, releasedIndex uint64) (uint64, error) {
	v, err := d.View()
	if err != nil {
		return d.syncedIndex, err
	}
	defer v.Close()

	targetIndex := min(releasedIndex, v.Index())
	for {
		list, err := v.FreedFor(d.Self, d.deletedIndex, freedSpansPerRead)
		if err != nil {
			return d.syncedIndex, err
		}

		lastIndex := targetIndex
		var spans []blockstore.Span
		for _, f := range list {
			if f.Index > targetIndex {
				break
			}
			spans = append(spans, f.Spans...)
			lastIndex = f.Index
		}

		// Nothing is left to delete. The deletions are synced before the caller reports them.
		if len(spans) == 0 {
			if d.needsSync {
				if err := d.Store.Sync(ctx); err != nil {
					return d.syncedIndex, err
				}
			}
			d.needsSync = false
			d.syncedIndex = max(d.syncedIndex, d.deletedIndex, targetIndex)
			d.deletedIndex = d.syncedIndex
			return d.syncedIndex, nil
		}

		if err := d.Store.Delete(ctx, spans...); err != nil {
			return d.syncedIndex, err
		}
		d.deletedIndex = lastIndex
		d.needsSync = true
	}
}
