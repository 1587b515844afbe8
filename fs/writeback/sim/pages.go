package sim

import (
	"slices"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// With Options.Mapped each mount has a kernel that caches pages, and sends the dirty ones whole. The programs change
// alternate bytes of the same pages, often back to an earlier value. A notify sends the dirty pages and drops all. With
// odd seeds it does not wait for pages that are already on their way, as before Linux 6.16. The rules:
//
//   - A program reads its own newest bytes, and those of the other program that an msync has covered.
//   - Old bytes are gone once the write that replaces them is released, unless a page was still on its way.
//   - There is no conflict copy, unless a flush has failed or a page has come after that release.

const (
	pageCount   = 2
	spotSpacing = 173 // programs change only bytes at multiples of this, some of them in one block
	spotCount   = pageCount * writeback.PageBytes / spotSpacing
)

// pageCache is the kernel of one mount, with the model of its program's bytes.
type pageCache struct {
	pages   [pageCount]cachedPage
	dropped map[uint64]int // for each notify in progress, the number of pages that it has dropped
	merge   *runningMerge

	stored      [spotCount]byte // the newest values
	stores      [spotCount]int  // their number
	synced      [spotCount]int  // the number of stores that an msync has covered
	overdue     bool            // a notify has ended before the daemon had a page
	flushFailed bool            // the uncommitted bytes may be late
}

type cachedPage struct {
	data     []byte // nil: not cached
	dirty    bool
	inFlight []byte // a WRITE that the daemon has not taken yet
}

// runningMerge is a merge whose old bytes have been read.
type runningMerge struct {
	writeback.PageMerge
	old [][]byte
}

// mappingProgram returns a program that stores, loads and syncs through a map on m, while the kernel writes pages back.
func (s *sim) mappingProgram(m *mount) func() {
	var call pendingCall
	return func() {
		page := s.rng.IntN(pageCount)
		switch k := s.rng.IntN(12); {
		case k == 0:
			m.writeBack(page)
		case k < 3:
			m.deliver(page)
		case k == 3 && len(m.flushes) < 3:
			m.flush(writeback.FlushOptions{})
		case call != nil:
			if call() {
				call = nil
			}
		case k < 9:
			m.store(2*s.rng.IntN(spotCount/2) + m.number)
		case k == 9:
			call = m.msync()
		default:
			m.load(page)
		}
	}
}

// store changes one byte, unless the page fault must wait.
func (m *mount) store(spot int) {
	k := &m.kernel
	page, off := spot*spotSpacing/writeback.PageBytes, spot*spotSpacing%writeback.PageBytes
	if !m.load(page) {
		return
	}
	k.stored[spot] = byte(m.rng.IntN(3))
	k.stores[spot]++
	k.pages[page].data[off] = k.stored[spot]
	k.pages[page].dirty = true
	m.tracef("mount %d: stores %d at %d", m.number, k.stored[spot], spot*spotSpacing)
}

// load checks the bytes of a page. It returns false if the page fault must wait.
func (m *mount) load(page int) bool {
	p := &m.kernel.pages[page]
	if p.data == nil && (p.inFlight != nil || !m.fill(page)) {
		return false
	}

	for spot := range spotCount / 2 * 2 {
		owner := &m.mounts[spot%2].kernel
		known := owner == &m.kernel || owner.synced[spot] == owner.stores[spot]
		off := spot*spotSpacing - page*writeback.PageBytes
		if known && off >= 0 && off < len(p.data) && p.data[off] != owner.stored[spot] && m.report.Conflicts == 0 {
			m.fail("mount %d has %d at %d, want %d", m.number, p.data[off], spot*spotSpacing, owner.stored[spot])
		}
	}
	return true
}

// fill answers the READ of a page. It returns false if the request must wait.
func (m *mount) fill(page int) bool {
	ok := m.updateView(coherence.NewRetriableObjectRead(coherence.Bytes(m.ino)))
	m.pendingNotifies = append(m.pendingNotifies, m.core.TakeNotifies()...)
	if ok && m.file.NeedsMerge(m.view.Index()) {
		m.stepMerge()
		return false
	}
	if !ok || m.file.Diverting() {
		return false
	}

	content, ok := m.read()
	if ok {
		off := int64(page) * writeback.PageBytes
		m.kernel.pages[page].data = []byte(content.data[off : off+writeback.PageBytes])
		m.file.PagesFilled(off, off+writeback.PageBytes, m.view.Index())
	}
	return ok
}

// writeBack lets the kernel send a dirty page.
func (m *mount) writeBack(page int) {
	if p := &m.kernel.pages[page]; p.dirty && p.inFlight == nil {
		p.inFlight = slices.Clone(p.data)
		p.dirty = false
	}
}

// deliver lets the daemon take the WRITE of a page.
func (m *mount) deliver(page int) {
	p := &m.kernel.pages[page]
	if p.inFlight == nil {
		return
	}
	write := m.file.WriteMapped
	if m.opts.Break == CommitWholePages {
		write = m.file.Write
	}
	write(m.eventContext(m), int64(page)*writeback.PageBytes, p.inFlight)
	p.inFlight = nil
	m.tracef("mount %d: gets page %d", m.number, page)
}

// sendPage returns when the daemon has all changes of a page.
func (m *mount) sendPage(page int) {
	m.deliver(page)
	m.writeBack(page)
	m.deliver(page)
}

// msync returns a call that ends when the other mount sees all stores.
func (m *mount) msync() pendingCall {
	for page := range pageCount {
		m.sendPage(page)
	}
	return func() bool {
		if m.file.Unflushed() || !m.allReleased() {
			return false
		}
		m.kernel.synced = m.kernel.stores
		return true
	}
}

// outdatePages tells the mount's File which pages another mount changes.
func (m *mount) outdatePages(c meta.Change) {
	for _, w := range c.Writes {
		if m.opts.Mapped && m.isForeign(c.Session) {
			m.file.OutdatePages(c.Index, w.Ranges, true)
		}
	}
}

// stepDrop continues the notify with this ID, and the merges that follow it. It reports whether they have ended.
func (m *mount) stepDrop(id uint64) bool {
	k := &m.kernel
	if k.dropped == nil {
		k.dropped = map[uint64]int{}
	}

	if page := k.dropped[id]; page < pageCount {
		p := &k.pages[page]
		if p.dirty || m.opts.Seed%2 == 0 {
			m.sendPage(page)
		}
		k.overdue = k.overdue || p.inFlight != nil
		p.data = nil
		k.dropped[id]++
		return false
	}

	if m.file.NeedsMerge(writeback.AnyIndex) && m.opts.Break != AckBeforeMerge {
		m.stepMerge()
		return false
	}
	delete(k.dropped, id)
	return true
}

// stepMerge either reads the old bytes for the next merge, or passes them to the File.
func (m *mount) stepMerge() {
	k := &m.kernel
	if k.merge != nil {
		old := writeback.PageBytesAt{Index: m.core.Applied(), Size: m.size(), Ranges: k.merge.old}
		m.file.Merge(k.merge.PageMerge, old, old)
		k.merge = nil
		m.report.Merges++
		return
	}

	merge, ok := m.file.NextMerge()
	if !ok {
		return
	}
	if m.released.Has(merge.Base+1) && !k.overdue {
		m.file.MergeFailed(merge)
		return
	}

	v := m.viewAt(merge.Base)
	defer v.Close()
	st, _ := v.Stat(m.ino)
	overlay, ok := m.file.Overlay(merge.Base, st, 0, m.size())
	if !ok {
		return
	}
	data := m.committedBytes(v, st.Size)
	for _, r := range overlay.Committed {
		m.copyRange(data, r)
	}

	k.merge = &runningMerge{PageMerge: merge}
	for _, r := range merge.Pages {
		k.merge.old = append(k.merge.old, data[r.Off:r.End])
	}
}

// mayDivertPages reports whether mapped pages may go into a conflict copy. The bytes are not checked after that.
func (m *mount) mayDivertPages() bool {
	return m.opts.Mapped && (m.kernel.overdue || m.kernel.flushFailed)
}

// settleMapped syncs both maps without faults. Then both must have all stores.
func (s *sim) settleMapped() {
	for _, m := range s.mounts {
		for page := range pageCount {
			m.sendPage(page)
		}
		m.kernel.synced = m.kernel.stores
	}
	s.finishSharedWork()

	for _, m := range s.mounts {
		for page := range pageCount {
			if s.fault == "" && !m.load(page) {
				s.fail("at the end mount %d cannot read", m.number)
			}
		}
	}
}
