package repair

import (
	"context"
	"sync"

	"dfs/blockstore"
	"dfs/fs/meta"
)

// ScrubDisks is the part of disks.Store that a Scrubber uses to schedule its reads.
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

// beginReads starts one reader per disk for the extents in list, and returns the reads by extent. Each extent is read
// once, however many records refer to it. Shared extents that this pass has already verified are omitted.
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

// readDisk performs the reads of one disk in order. It finishes every entry, even those that it skips, because step
// waits for them in a different order.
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
