package vfs

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

const (
	hotReadThreshold = 16       // small reads of a step from other peers before all of it is fetched
	trackedStepsMax  = 1024     // steps whose reads are counted; the least recently read one makes room
	smallReadBytes   = 64 << 10 // smaller steps are not fetched, and larger reads not counted
)

// isSmallRead reports whether a read of n bytes counts towards a hot spot. The kernel always reads whole pages,
// even if a program asks for less.
func (f *FS) isSmallRead(n int) bool { return n < smallReadBytes || n <= f.opts.PageBytes }

// noteCacheMiss counts a read of n bytes at file offset off inside e that was not read ahead. If the step around it is
// read again and again, all of it is fetched.
func (f *FS) noteCacheMiss(ino meta.Ino, e extent.Extent, off int64, n int) {
	if !f.isSmallRead(n) || slices.Contains(e.Holders(), f.opts.Self) {
		return
	}

	block := e.Span.First + uint32((off-e.Off)/blockstore.Size)
	stepIndex := block / stepBlocks
	first, end := max(e.Span.First, stepIndex*stepBlocks), min(e.Span.First+e.Span.Count, (stepIndex+1)*stepBlocks)
	if int64(end-first)*blockstore.Size < smallReadBytes {
		return
	}

	key := readAheadStepKey{ino, e.Span.Extent, stepIndex}
	if f.readAhead.readCounts.CountRead(key) {
		f.readAhead.fetchStep(e, key, blockstore.Span{Extent: e.Span.Extent, First: first, Count: end - first}, nil)
	}
}
