package cache

import (
	"context"

	"dfs/blockstore/disk"
)

// A disk takes as long for 64 KiB as for 4 KiB. So if scattered reads return to the same large piece, all of it is read
// into the page cache, as the block store does with its extents.
const (
	hotReads = 16  // small reads after which a piece is read ahead
	hotAgain = 64  // further reads after which that is repeated, because the pages may be gone
	hotMax   = 256 // pieces whose reads are counted; reads that are scattered over more cause no read-ahead
	hotQueue = 16  // pieces that wait to be read ahead; further ones are not
)

// countLocked counts a small read of p.
func (c *Cache) countLocked(p *cachedSpan) {
	if p.span.Bytes() < coldBytes {
		return
	}
	c.reads[p]++
	if len(c.reads) > hotMax {
		clear(c.reads)
	}
	if c.reads[p]%hotAgain == hotReads {
		select {
		case c.hot <- p:
		default:
		}
	}
}

// warm reads hot pieces ahead until ctx ends. Even starting such a read takes too long for a Read.
func (c *Cache) warm(ctx context.Context) {
	for {
		select {
		case p := <-c.hot:
			f, err := disk.Dir(c.o.Dir).Open(p.name(), false)
			if err != nil { // it was evicted, or the next read reports the error
				continue
			}
			if h, can := f.(disk.PageCacheHinter); can {
				h.Warm(0, p.room())
			}
			f.Close()
		case <-ctx.Done():
			return
		}
	}
}
