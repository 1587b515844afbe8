package writeback

import (
	"maps"
	"math"
	"slices"
)

// A merge reduces outdated pages (pages.go) to the bytes that programs have changed. It compares them with the old
// bytes, which the kernel last got or sent. Those are the file before the other mount's write, with this mount's later
// commits and older uncommitted changes on top.

// mergePagesMax limits the pages of one PageMerge, and so its memory.
const mergePagesMax = 1024

// AnyIndex stands for all log indexes, in NeedsMerge and PagesFilled.
const AnyIndex = math.MaxUint64

// PageMerge asks for the old bytes of outdated pages: those of the view with the index Base, with the ranges in
// ReadOverlay.Committed for that view. Answer with File.Merge or File.MergeFailed.
type PageMerge struct {
	Base        uint64
	Pages       []Range // sorted and disjoint
	baseChanges uint64
	isRepeat    bool // the pages have only their changed bytes, so the merge just looks for collisions
}

// NeedsMerge reports whether a write up to this log index has outdated an uncommitted page. The view with that index
// must not be read before the merge, because the page would hide the write.
func (f *File) NeedsMerge(index uint64) bool {
	for _, outdatedAt := range f.mapped.outdated {
		if outdatedAt <= index {
			return true
		}
	}
	return false
}

// NextMerge returns the next merge, or false if none is left. Only one may be in progress.
func (f *File) NextMerge() (m PageMerge, ok bool) {
	if len(f.mapped.outdated) > 0 {
		f.forgetCommittedPages()
	}
	if len(f.mapped.outdated) == 0 {
		return m, false
	}

	// A conflict copy gets whole pages. The conflict must then cover them too, because it could otherwise end with an
	// unknown commit that turns out to have succeeded.
	if f.hasConflict() {
		f.MarkOvertaken()
		clear(f.mapped.outdated)
		return m, false
	}

	oldest := slices.Min(slices.Collect(maps.Values(f.mapped.outdated)))
	for _, page := range slices.Sorted(maps.Keys(f.mapped.outdated)) {
		if f.mapped.outdated[page] != oldest || len(m.Pages) == mergePagesMax {
			continue
		}
		if len(m.Pages) == 0 {
			m.isRepeat = f.mapped.merged[page]
		}
		if f.mapped.merged[page] == m.isRepeat {
			m.Pages = append(m.Pages, Range{Off: page, End: page + PageBytes})
		}
	}
	return PageMerge{oldest - 1, mergeRanges(m.Pages), f.mapped.baseChanges, m.isRepeat}, true
}

// MustAwaitWrite reports whether the write that has outdated the pages of m is only prepared. Merge needs its bytes.
func (f *File) MustAwaitWrite(m PageMerge) bool { return f.mapped.announced == m.Base+1 }

// PageBytesAt has the bytes of each range of a PageMerge in one view, with zeros beyond the end of the file.
type PageBytesAt struct {
	Index  uint64 // of the view
	Size   int64  // of the file in the view
	Ranges [][]byte
}

// Merge drops the unchanged bytes from the pages of m. If old has become obsolete since NextMerge, as after a commit
// of this mount, it leaves the pages to the next merge. It reports whether it has found a collision.
func (f *File) Merge(m PageMerge, old, newest PageBytesAt) (collided bool) {
	if m.baseChanges != f.mapped.baseChanges {
		return false
	}
	mergeable := f.mapped.lastReleased <= m.Base && !f.hasConflict()
	for c := range f.uncommitted() {
		mergeable = mergeable && c.isMergeable(m.Pages)
	}
	if !mergeable {
		f.MergeFailed(m)
		return false
	}

	var pages []byteRun // as they are after the change sets that are merged so far
	for i, r := range m.Pages {
		pages = append(pages, byteRun{r.Off, slices.Clone(old.Ranges[i])})
	}
	merge := func(c *changeSet, from int64) (changed bool) {
		var words []byteRun
		for i, page := range pages {
			if m.isRepeat {
				c.copyInto(page, from)
			} else {
				changed = c.dropUnchanged(page, from, old.Size) || changed
			}
			words = append(words, c.collidingWords(page, from, old.Ranges[i], newest.Ranges[i], newest.Size)...)
		}
		if len(words) > 0 {
			collided, changed = true, true
			c.bytes = c.bytes.copyAfter(0) // a flush may be reading the runs
		}
		for _, word := range words {
			c.bytes.write(word.off, word.data)
		}
		return changed
	}

	for _, fl := range f.flushes {
		if fl.dropReason == nil && fl.conflictCopy == nil {
			fl.merged = merge(&fl.changeSet, fl.committedTo) || fl.merged
		}
	}
	for _, c := range f.pendingChanges() {
		if c.conflictCopy == nil {
			merge(c, 0)
		}
	}

	for _, r := range m.Pages {
		for page := r.Off; page < r.End; page += PageBytes {
			delete(f.mapped.outdated, page)
			f.mapped.merged[page] = true
			for _, w := range f.mapped.unseen {
				if w.index > newest.Index && w.covers(page) { // it may collide, too
					f.mapped.outdate(page, w.index)
				}
			}
		}
	}
	f.editCount++
	return collided
}

// isMergeable reports whether a merge may drop bytes of c from these pages. Appended bytes must stay together. The old
// bytes may or may not contain an unknown commit. And a close that has succeeded leaves a conflict copy as the only way
// to tell anybody of a conflict.
func (c *changeSet) isMergeable(pages []Range) bool {
	if slices.ContainsFunc(pages, func(r Range) bool { return len(clipRanges(c.appends, r.Off, r.End)) > 0 }) {
		return false
	}
	return (c.unknownCommit == nil && !c.promised) || !c.overlaps(pages...)
}

// MergeFailed notes that the old bytes of m cannot be had. The uncommitted changes then go into a conflict copy.
func (f *File) MergeFailed(m PageMerge) {
	if m.baseChanges == f.mapped.baseChanges {
		f.MarkOvertaken()
		clear(f.mapped.outdated)
	}
}

// copyInto copies the bytes of c from the offset "from" on into page.
func (c *changeSet) copyInto(page byteRun, from int64) {
	c.bytes.forEachIn(max(page.off, from), page.end(), func(r byteRun) { copy(page.data[r.off-page.off:], r.data) })
}

// dropUnchanged drops those bytes of c from the offset "from" on that equal old, and copies the others into old. It
// reports whether c has changed. The file, which has size bytes without c, still grows as much as before.
func (c *changeSet) dropUnchanged(old byteRun, from, size int64) (dropped bool) {
	end := c.bytes.end()
	for off := max(old.off, from); off < old.end(); off = (off/WindowBytes + 1) * WindowBytes {
		part, _ := old.clip(off, (off/WindowBytes+1)*WindowBytes)
		dropped = c.bytes.dropEqual(part) || dropped
	}

	if end > size && end > c.bytes.end() {
		c.extendTo = max(c.extendTo, end)
	}
	return dropped
}

// dropEqual is dropUnchanged for old bytes within one window. It changes no run, because a flush may be reading them.
func (b *writeBuffer) dropEqual(old byteRun) (dropped bool) {
	window := old.off / WindowBytes
	var kept []byteRun
	for _, r := range b.windows[window] {
		compared, ok := r.clip(old.off, old.end())
		if !ok {
			kept = append(kept, r)
			continue
		}

		b.cost -= int64(len(r.data)) + RunCost
		keep := func(from, to int64) {
			if part, ok := r.clip(from, to); ok {
				kept = append(kept, byteRun{part.off, slices.Clip(part.data)})
				b.cost += int64(len(part.data)) + RunCost
			}
		}

		start := r.off
		oldData := old.data[compared.off-old.off:]
		for i, value := range compared.data {
			if value == oldData[i] {
				keep(start, compared.off+int64(i))
				start = compared.off + int64(i) + 1
				dropped = true
			}
		}
		keep(start, r.end())
		copy(oldData, compared.data)
	}

	if len(kept) == 0 {
		delete(b.windows, window)
	} else {
		b.windows[window] = kept
	}
	return dropped
}

// restartAfterMerge begins a new try for the bytes that a merge has left. They fill blocks only in part, so the try
// waits for all earlier flushes, as after a conflict.
func (fl *Flush) restartAfterMerge() {
	fl.merged = false
	fl.end = max(fl.extendTo, fl.bytes.end())
	fl.pieces = newPieces(blockRangesOf(fl.bytes.runsAfter(fl.committedTo)))
	fl.try = commitTry{earlierTries: max(fl.try.earlierTries, 1)}
}
