package cache

import (
	"context"

	"dfs/blockstore/disk"
)

// A disk takes as long for 64 KiB as for 4 KiB. So if scattered reads return to the same large piece, all of it is read
// into the page cache, as the block store does with its extents.
const (
	hotReads          = 16  // small reads after which a piece is read ahead
	hotRepeatReads    = 64  // further reads after which that is repeated, because the pages may be gone
	countedPiecesMax  = 256 // pieces whose reads are counted; reads that are scattered over more cause no read-ahead
	readAheadQueueMax = 16  // pieces that wait to be read ahead; further ones are not
)

// countReadLocked counts a small read of p.
func (c *Cache) countReadLocked(p *cachedSpan) {
	if p.span.Bytes() < uncachedReadMin {
		return
	}
	c.smallReadCounts[p]++
	if len(c.smallReadCounts) > countedPiecesMax {
		clear(c.smallReadCounts)
	}
	if c.smallReadCounts[p]%hotRepeatReads == hotReads {
		select {
		case c.readAheadQueue <- p:
		default:
		}
	}
}

// readAheadLoop reads hot pieces ahead until ctx ends. Even starting such a read takes too long for a Read.
func (c *Cache) readAheadLoop(ctx context.Context) {
	for {
		select {
		case p := <-c.readAheadQueue:
			f, err := disk.Dir(c.opts.Dir).Open(p.name(), false)
			if err != nil { // it was evicted, or the next read reports the error
				continue
			}
			if hinter, ok := f.(disk.PageCacheHinter); ok {
				hinter.ReadAhead(0, p.diskBytes())
			}
			f.Close()
		case <-ctx.Done():
			return
		}
	}
}
