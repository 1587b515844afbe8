package repair

import (
	"context"
	"sync"

	"dfs/blockstore"
	"dfs/fs/meta"
)

// ScrubDisks is disks.Store.
type ScrubDisks interface {
	UsableCount() int
	DiskOf(context.Context, blockstore.ID) int
	InUse(disk int) bool
}

// scrubRead is the read of one extent.
type scrubRead struct {
	id        blockstore.ID
	finished  chan struct{} // closed when the fields below are final
	succeeded bool          // false if the pass has to wait, or after an error
	health    blockstore.ExtentHealth
	err       error
}

// beginReads reads the extents of list on all disks at once, and on each disk in order. A fragmented map names an
// extent many times, but it is read once. The result lacks the shared extents that this pass knows to be good.
func (s *Scrubber) beginReads(
	ctx context.Context, readers *sync.WaitGroup, list []meta.InodeExtentPair,
) map[blockstore.ID]*scrubRead {
	reads := map[blockstore.ID]*scrubRead{}
	byDisk := map[int][]*scrubRead{}
	for _, piece := range list {
		id := piece.Extent.Span.Extent
		if health, known := s.sharedHealth[id]; reads[id] != nil ||
			(known && len(missingOrBadBlocks([]meta.InodeExtentPair{piece}, health)) == 0) {
			continue
		}
		disk := s.Disks.DiskOf(ctx, id)
		reads[id] = &scrubRead{id: id, finished: make(chan struct{})}
		byDisk[disk] = append(byDisk[disk], reads[id])
	}

	for disk, list := range byDisk {
		readers.Go(func() { s.readDisk(ctx, disk, list) })
	}
	return reads
}

// readDisk ends all reads of list, even those that it cannot make: a step may wait for them in another order.
func (s *Scrubber) readDisk(ctx context.Context, disk int, list []*scrubRead) {
	for _, r := range list {
		began := s.Now()
		r.err = ctx.Err()
		if r.err == nil && !s.mustWait(s.State()) {
			r.health, r.err = s.Store.Examine(ctx, r.id)
			r.succeeded = r.err == nil
		}
		close(r.finished)
		if r.succeeded {
			s.throttleAfterRead(ctx, disk, int64(r.health.Live.Len())*blockstore.Size, s.Now().Sub(began))
		}
	}
}
