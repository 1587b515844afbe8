package segment

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/hotspot"
)

const (
	hotReads = 16 // number of small reads of one extent after which all of it is read ahead
	// number of further reads after which it is read ahead again, because it may have left the page cache; they cost
	// about as much
	hotRepeatReads = 64
	// extents whose reads are counted: 1 GiB of large ones; the least recently read is dropped
	countedExtentsMax = 256
	readAheadQueueMax = 16        // extents that wait to be read ahead; further ones are not
	largeReadBytes    = 256 << 10 // smaller extents are not read ahead, and larger reads are not counted
)

// newHotExtentCounter returns a counter for small reads of large extents. A disk takes as long for 64 KiB as for 4 KiB.
// If scattered reads return to the same extent, reading all of it into the page cache saves most of their waits. Reads
// scattered over more than countedExtentsMax extents never reach the threshold, and cause no extra reads.
func newHotExtentCounter() *hotspot.Counter[blockstore.ID] {
	return hotspot.NewCounter[blockstore.ID](countedExtentsMax, hotReads, hotRepeatReads)
}

// recordToPrefetch locates the blocks of a record to be read ahead.
type recordToPrefetch struct {
	recordAddr
	bytes int64
}

// queueReadAhead queues e's record for read-ahead if small reads return to it often.
func (s *Store) queueReadAhead(seg *segmentFile, span blockstore.Span, e *indexEntry) {
	h := e.header()
	dataBytes := h.dataLen()
	if dataBytes < largeReadBytes || span.Bytes() >= largeReadBytes || !s.hotExtents.CountRead(span.Extent) {
		return
	}
	select {
	case s.readAheadQueue <- recordToPrefetch{recordAddr{seg.number, e.offset + h.dataOffset()}, dataBytes}:
	default:
	}
}

// readAheadLoop reads hot records ahead until ctx ends. Even starting a read of that size takes milliseconds, which is
// too long for a Get.
func (s *Store) readAheadLoop(ctx context.Context) {
	for {
		select {
		case r := <-s.readAheadQueue:
			s.readAhead(r)
		case <-ctx.Done():
			return
		}
	}
}

func (s *Store) readAhead(r recordToPrefetch) {
	seg := s.acquire(r.segment)
	if seg == nil {
		return // compacted since
	}
	defer s.release(seg)
	if f, ok := seg.file.(disk.PageCacheHinter); ok {
		f.ReadAhead(r.offset, r.bytes)
	}
}
