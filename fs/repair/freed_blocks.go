package repair

import (
	"context"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// FreedBlockDeleter deletes freed blocks from the local store. The replicated state lists them until this peer confirms
// the deletion, so no blocks leak while the peer is offline.
type FreedBlockDeleter struct {
	Self  cluster.PeerID
	View  func() (*meta.StateView, error)
	Store blockstore.Store

	deletedIndex uint64 // all blocks freed up to this log index are deleted
	syncedIndex  uint64 // deletions up to this log index are also durable
	needsSync    bool   // blocks were deleted since the last sync
}

const freedSpansPerRead = 4096 // page size for lists of freed spans

// DeleteFreed deletes the blocks freed up to releasedIndex; no mount can still read those. It returns the log index up
// to which deletions are durable. Calls must not overlap.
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

		// All done. Sync before the caller reports the deletions, or a power cut could leak the blocks.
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
