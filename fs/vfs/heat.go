package vfs

import (
	"container/list"
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

const (
	hotReads       = 16       // small reads of a step from other peers before all of it is fetched
	hotSteps       = 1024     // steps whose reads are counted; the least recently read one makes room
	smallReadBytes = 64 << 10 // smaller steps are not fetched, and larger reads not counted
)

// randomReadHotspotFinder counts the small reads of each step (a part of an extent that is fetched as a whole). It
// finds the steps to which scattered reads return again and again, and reports them as hot. The count of such a step
// then restarts at 0.
type randomReadHotspotFinder[S comparable] struct {
	reads map[S]*list.Element
	order *list.List // of *hotspotReadCount, most recently read first
}

type hotspotReadCount[S comparable] struct {
	step  S
	reads int
}

// countRead counts a read of s, and reports whether that makes it hot.
func (h *randomReadHotspotFinder[S]) countRead(s S, threshold int) bool {
	if h.reads == nil {
		h.reads = map[S]*list.Element{}
		h.order = list.New()
	}

	el := h.reads[s]
	if el == nil {
		el = h.order.PushFront(&hotspotReadCount[S]{step: s})
		h.reads[s] = el
		if h.order.Len() > hotSteps {
			delete(h.reads, h.order.Remove(h.order.Back()).(*hotspotReadCount[S]).step)
		}
	}

	h.order.MoveToFront(el)
	count := el.Value.(*hotspotReadCount[S])
	count.reads++
	if count.reads < threshold {
		return false
	}

	h.order.Remove(el)
	delete(h.reads, s)
	return true
}

// isSmallRead reports whether randomReadHotspotFinder counts a read of n bytes. The kernel always reads whole pages,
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
	f.ahead.mu.Lock()
	hot := f.ahead.readCounts.countRead(key, hotReads)
	f.ahead.mu.Unlock()
	if hot {
		f.ahead.fetchStep(e, key, blockstore.Span{Extent: e.Span.Extent, First: first, Count: end - first}, nil)
	}
}
