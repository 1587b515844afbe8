package writeback

import (
	"maps"
	"slices"
	"sort"

	"dfs/fs/meta"
)

// The kernel sends a page of a memory map whole, although the program may have changed only one byte. The other bytes
// would undo what another mount has written there since the kernel got the page. Such a page is outdated, and is merged
// before its commit (merge.go). This file finds the outdated pages.

// PageBytes is the unit in which mapped bytes are tracked. It divides the page size of every kernel.
const PageBytes = 4096

// recentWritesMin is the number of other mounts' writes that are remembered after the kernel has dropped its pages for
// them. Before Linux 6.16, that drop does not wait for pages that are already on their way to the daemon.
const recentWritesMin = 64

// mappedPages is the part of a File that knows which pages need a merge. A page is identified by its offset.
type mappedPages struct {
	// Each uncommitted page from a map is in one of these three. A merged page is also outdated while it may collide.
	whole    map[int64]bool   // no other mount has written to it
	outdated map[int64]uint64 // it needs a merge; the value is the log index of the first write that it lacks
	merged   map[int64]bool   // only its changed bytes are left

	mixed  map[int64]bool // those of these pages that also have uncommitted bytes of a write call
	unseen []unseenWrite  // in log order

	announced    uint64 // log index of a write that OutdatePages has got, but NoteOtherWrite has not; 0: none
	baseChanges  uint64 // counts this mount's commits, and other changes of a merge's old bytes
	lastReleased uint64 // log index of this mount's newest commit that has no overlay any more
}

// unseenWrite is a write of another mount that cached pages of the kernel may lack.
type unseenWrite struct {
	index     uint64
	pages     []Range // those that the kernel has not got again since; sorted and disjoint
	hidden    bool    // it stands for the unknown writes in a snapshot of the state
	inherited bool    // it stands for writes that the last daemon has applied
}

func pageFloor(off int64) int64 { return off - off%PageBytes }
func pageCeil(off int64) int64  { return pageFloor(min(off, meta.SizeMax) + PageBytes - 1) }

// firstAfter returns the position of the first of the sorted ranges that ends after off.
func firstAfter(ranges []Range, off int64) int {
	return sort.Search(len(ranges), func(i int) bool { return ranges[i].End > off })
}

func (w *unseenWrite) covers(page int64) bool {
	i := firstAfter(w.pages, page)
	return i < len(w.pages) && w.pages[i].Off <= page
}

// remove takes the pages in [off, end) out of w.
func (w *unseenWrite) remove(off, end int64) {
	first := firstAfter(w.pages, off)
	last := first
	for last < len(w.pages) && w.pages[last].Off < end {
		last++
	}

	hit := w.pages[first:last]
	rest := append(clipRanges(hit, 0, off), clipRanges(hit, end, infinity)...)
	w.pages = slices.Replace(w.pages, first, last, rest...)
}

// WriteMapped is Write for pages of a memory map.
func (f *File) WriteMapped(ev EventContext, off int64, p []byte) bool {
	m := &f.mapped
	if m.whole == nil {
		m.whole = map[int64]bool{}
		m.outdated = map[int64]uint64{}
		m.merged = map[int64]bool{}
		m.mixed = map[int64]bool{}
	}

	for page := pageFloor(off); page < off+int64(len(p)); page += PageBytes {
		if !m.whole[page] && !m.isContested(page) && !f.isCommitted(page) {
			m.mixed[page] = true
		}
	}

	if !f.bufferWrite(ev, off, p) {
		return false
	}
	for page := pageFloor(off); page < off+int64(len(p)); page += PageBytes {
		f.addMappedPage(page)
	}
	return true
}

// addMappedPage records a page that has just entered the buffer.
func (f *File) addMappedPage(page int64) {
	if f.mapped.outdated[page] == 0 {
		f.mapped.whole[page] = true
	} else if f.mapped.merged[page] {
		f.mapped.baseChanges++ // a merge in progress would drop nothing from this page
	}
	delete(f.mapped.merged, page)

	for _, w := range f.mapped.unseen {
		switch {
		case !w.covers(page):
		case w.hidden: // Observe finds out whether another mount has written
			f.buffered.late = true
			f.buffered.priorIndex = min(f.buffered.priorIndex, w.index-1)
		case w.inherited: // only the last daemon knew the old bytes
			f.buffered.late = true
			f.buffered.overtaken = true
		default:
			f.mapped.outdate(page, w.index)
		}
	}
}

// noteWriteCall notes that a write call has put the bytes [off, end) into the buffer.
func (m *mappedPages) noteWriteCall(off, end int64) {
	for page := pageFloor(off); page < end && len(m.whole) > 0; page += PageBytes {
		if m.whole[page] {
			m.mixed[page] = true
		}
	}
}

// isContested reports whether another mount has written to an uncommitted page from a map.
func (m *mappedPages) isContested(page int64) bool { return m.outdated[page] != 0 || m.merged[page] }

// withoutMergeable returns another mount's written ranges without the pages in which a merge preserves them. A merge
// is no substitute for the conflict copy of a write call, so mixed pages stay.
func (m *mappedPages) withoutMergeable(ranges []Range) []Range {
	if len(m.outdated)+len(m.merged) == 0 {
		return ranges
	}

	rest := unseenWrite{pages: mergeRanges(slices.Clone(ranges))}
	for _, page := range slices.AppendSeq(slices.Collect(maps.Keys(m.outdated)), maps.Keys(m.merged)) {
		if !m.mixed[page] {
			rest.remove(page, page+PageBytes)
		}
	}
	return rest.pages
}

// outdate notes that the write with this log index has changed an uncommitted page.
func (m *mappedPages) outdate(page int64, index uint64) {
	delete(m.whole, page)
	if index < m.outdated[page] {
		m.baseChanges++
	}
	if m.outdated[page] == 0 || index < m.outdated[page] {
		m.outdated[page] = index
	}
}

// OutdatePages notes that another mount writes to these ranges with the log entry at index. Call it before this mount
// shows or acknowledges that entry. mappable says that a program may have a writable map of the file.
func (f *File) OutdatePages(index uint64, ranges []Range, mappable bool) {
	if !mappable && len(f.mapped.whole)+len(f.mapped.outdated)+len(f.mapped.merged) == 0 {
		return
	}
	f.mapped.announced = index

	w := unseenWrite{index: index}
	for _, r := range ranges {
		w.pages = append(w.pages, Range{Off: pageFloor(r.Off), End: pageCeil(r.End)})
	}
	w.pages = mergeRanges(w.pages)

	for page := range f.mapped.whole {
		if w.covers(page) {
			f.mapped.outdate(page, index)
		}
	}
	for c := range f.uncommitted() {
		for page := range f.mapped.merged { // it may collide with this write
			if w.covers(page) && c.overlaps(clipRanges(ranges, page, page+PageBytes)...) {
				f.mapped.outdate(page, index)
			}
		}
	}
	if len(w.pages) > 0 {
		f.mapped.unseen = append(f.mapped.unseen, w)
	}
}

// OutdateAllPages notes that a snapshot of the state hides the writes after the log index heardTo.
func (f *File) OutdateAllPages(heardTo uint64) {
	all := []Range{{End: infinity}}
	f.mapped.unseen = append(f.mapped.unseen, unseenWrite{index: heardTo + 1, pages: all, hidden: true})
}

// InheritUnseenWrites notes that the last daemon has applied writes of other mounts, up to this log index and within r,
// which cached pages may lack. Such a page cannot be merged.
func (f *File) InheritUnseenWrites(index uint64, r Range) {
	pages := []Range{{Off: pageFloor(r.Off), End: pageCeil(r.End)}}
	f.mapped.unseen = append(f.mapped.unseen, unseenWrite{index: index, pages: pages, inherited: true})
}

// CancelOutdating notes that the prepared log entry at index will not be applied.
func (f *File) CancelOutdating(index uint64) {
	f.mapped.announced = 0
	f.mapped.unseen = slices.DeleteFunc(f.mapped.unseen, func(w unseenWrite) bool {
		return w.index == index && !w.hidden
	})
}

// PagesFilled notes that the kernel gets the pages within [off, end) as they are in the view with the index viewIndex.
func (f *File) PagesFilled(off, end int64, viewIndex uint64) {
	off, end = pageCeil(off), pageFloor(end)
	if off >= end {
		return
	}
	for i := range f.mapped.unseen {
		if w := &f.mapped.unseen[i]; w.index <= viewIndex {
			w.remove(off, end)
		}
	}
	f.mapped.unseen = slices.DeleteFunc(f.mapped.unseen, func(w unseenWrite) bool { return len(w.pages) == 0 })
}

// OldUnseenWrite returns the log index of the newest write that PagesDropped could forget, or 0.
func (f *File) OldUnseenWrite() uint64 {
	if old := len(f.mapped.unseen) - recentWritesMin; old > 0 {
		return f.mapped.unseen[old-1].index
	}
	return 0
}

// PagesDropped notes that the kernel has dropped all pages that lack a write up to this log index.
func (f *File) PagesDropped(index uint64) {
	f.mapped.unseen = slices.DeleteFunc(f.mapped.unseen, func(w unseenWrite) bool { return w.index <= index })
}

// forgetCommittedPages forgets the pages that have no uncommitted bytes any more.
func (f *File) forgetCommittedPages() {
	maps.DeleteFunc(f.mapped.whole, func(page int64, _ bool) bool { return f.isCommitted(page) })
	maps.DeleteFunc(f.mapped.outdated, func(page int64, _ uint64) bool { return f.isCommitted(page) })
	maps.DeleteFunc(f.mapped.merged, func(page int64, _ bool) bool { return f.isCommitted(page) })
	maps.DeleteFunc(f.mapped.mixed, func(page int64, _ bool) bool { return f.isCommitted(page) })
}

// isCommitted reports whether a page has no uncommitted bytes.
func (f *File) isCommitted(page int64) bool {
	for c := range f.uncommitted() {
		if c.touches(page) {
			return false
		}
	}
	return true
}

// touches reports whether c has bytes in a page.
func (c *changeSet) touches(page int64) (found bool) {
	c.bytes.forEachIn(page, page+PageBytes, func(byteRun) { found = true })
	return found
}

// hasContestedPage reports whether an uncommitted page with a byte of [off, end) is outdated or merged.
func (f *File) hasContestedPage(off, end int64) bool {
	for page := pageFloor(off); page < end && len(f.mapped.outdated)+len(f.mapped.merged) > 0; page += PageBytes {
		if f.mapped.isContested(page) {
			return true
		}
	}
	return false
}

// hasWholePage reports whether fl has bytes of a mapped page that was never merged.
func (f *File) hasWholePage(fl *Flush) bool {
	for page := range f.mapped.whole {
		if fl.touches(page) {
			return true
		}
	}
	return false
}
