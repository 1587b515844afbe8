package readahead

import (
	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// SmallReadBytes is the size below which a read is small. A step is hot if many small reads have missed it, and is then
// fetched as a whole. A step that is small itself is not worth that.
const SmallReadBytes = 64 << 10

const (
	hotReadThreshold = 16   // small reads of a step from other peers before all of it is fetched
	countedStepsMax  = 1024 // steps whose reads are counted; the least recently read one makes room
)

// NoteMiss counts a small read at file offset off inside e that missed the cache. If the step around it is on other
// peers and is read again and again, all of it is fetched.
func (c *Cache) NoteMiss(ino meta.Ino, e extent.Extent, off int64) {
	if c.isLocal(e) {
		return
	}

	block := e.Span.First + uint32((off-e.Off)/blockstore.Size)
	stepIndex := block / stepBlocks
	first, end := max(e.Span.First, stepIndex*stepBlocks), min(e.Span.First+e.Span.Count, (stepIndex+1)*stepBlocks)
	if int64(end-first)*blockstore.Size < SmallReadBytes {
		return
	}

	key := stepKey{ino, e.Span.Extent, stepIndex}
	if c.readCounts.CountRead(key) {
		c.fetchStep(e, key, blockstore.Span{Extent: e.Span.Extent, First: first, Count: end - first}, nil)
	}
}
