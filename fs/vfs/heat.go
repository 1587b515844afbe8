package vfs

import (
	"container/list"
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

// hotspotFinder counts the small reads of each step (a part of an extent that is fetched as a whole). It
// finds the steps to which scattered reads return again and again, and reports them as hot. The count of such a step
// then restarts at 0.
type hotspotFinder[S comparable] struct {
	byStep map[S]*list.Element
	lru    *list.List // of *hotspotReadCount, most recently read first
}

type hotspotReadCount[S comparable] struct {
	step  S
	reads int
}

// countRead counts a read of s, and reports whether that makes it hot.
func (h *hotspotFinder[S]) countRead(s S, threshold int) bool {
	if h.byStep == nil {
		h.byStep = map[S]*list.Element{}
		h.lru = list.New()
	}

	el := h.byStep[s]
	if el == nil {
		el = h.lru.PushFront(&hotspotReadCount[S]{step: s})
		h.byStep[s] = el
		if h.lru.Len() > trackedStepsMax {
			delete(h.byStep, h.lru.Remove(h.lru.Back()).(*hotspotReadCount[S]).step)
		}
	}

	h.lru.MoveToFront(el)
	count := el.Value.(*hotspotReadCount[S])
	count.reads++
	if count.reads < threshold {
		return false
	}

	h.lru.Remove(el)
	delete(h.byStep, s)
	return true
}

// isSmallRead reports whether hotspotFinder counts a read of n bytes. The kernel always reads whole pages,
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
	f.readAhead.mu.Lock()
	hot := f.readAhead.readCounts.countRead(key, hotReadThreshold)
	f.readAhead.mu.Unlock()
	if hot {
		f.readAhead.fetchStep(e, key, blockstore.Span{Extent: e.Span.Extent, First: first, Count: end - first}, nil)
	}
}
