package sim

import (
	"math"
	"slices"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// With Options.Mapped each mount has a kernel that caches pages, and sends the dirty ones whole. The programs change
// neighbouring bytes (spots) of the same words, often back to an earlier value. With half of the seeds, both also store
// whole values in one shared word. A notify sends the dirty pages and drops all. With odd seeds it does not wait for
// pages that are already on their way, as before Linux 6.16. The rules:
//
//   - A program reads its own newest spots, and those of the other program that an msync has covered.
//   - The shared word always has a value that one program has stored. Only that word causes collisions.
//   - Old bytes are gone once the write that replaces them is released. Only a page that was still on its way, or a
//     mount without a lease, may miss them, and sometimes is in time even so.
//   - There is no conflict copy, unless old bytes were missed like that, the answer to a commit was lost, or a crash
//     came between the other mount's write and the merge. A lost lease or a failed flush alone causes none.
//   - A conflict copy or the end of a mount may lose the unsynced spots of that mount, but never those of the other.

const (
	pageCount   = 2
	pairSpacing = 346 // between the pairs of spots; some are in one block
	spotCount   = pageCount * writeback.PageBytes / pairSpacing * 2

	wordBytes  = 8
	sharedWord = 16 // its offset
)

// spotOffset returns the offset of a spot in the file. The first mount has the even spots.
func spotOffset(spot int) int { return spot/2*pairSpacing + spot%2 }

// pageCache is the kernel of one mount, with the model of its program's bytes.
type pageCache struct {
	pages   [pageCount]cachedPage
	dropped map[uint64]int // for each notify in progress, the number of pages that it has dropped
	merge   *runningMerge

	leaseless  bool   // notifies end at once; the next lease comes when the kernel has dropped its pages
	dropBefore int    // the number of pages that it has dropped for that lease
	droppedTo  uint64 // its pages have all writes up to this log index
	showsFrom  uint64 // the daemon fills pages only from views with at least this index

	stored    [spotCount]byte // the newest values
	stores    [spotCount]int  // their number
	synced    [spotCount]int  // the number of stores that an msync has covered
	lost      [spotCount]bool // the newest value may be lost
	overdue   bool            // a notify has ended before the daemon had a page
	inherited bool            // a page may lack a write that the last daemon has applied
	mayDivert bool            // there is a reason to put the uncommitted bytes into a conflict copy
}

type cachedPage struct {
	data     []byte // nil: not cached
	dirty    bool
	inFlight []byte // a WRITE that the daemon has not taken yet
}

// runningMerge is a merge whose old bytes have been read, and perhaps the newest ones too.
type runningMerge struct {
	writeback.PageMerge
	old, newest writeback.PageBytesAt
}

// mappingProgram returns a program that stores, loads and syncs through a map on m, while the kernel writes pages back.
func (s *sim) mappingProgram(m *mount) func() {
	var call pendingCall
	return func() {
		page := s.rng.IntN(pageCount)
		switch k := s.rng.IntN(12); {
		case s.opts.Crashes && s.chance(60):
			m.crashWithPages()
		case s.opts.LostLeases && s.chance(40):
			m.loseLease()
			m.beginLeaseless()
		case m.kernel.leaseless && s.chance(4):
			m.stepLeaseless()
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
		case k == 4 && s.sharesWord():
			m.storeWord()
		case k < 9:
			m.store(2*s.rng.IntN(spotCount/2) + m.number)
		case k == 9:
			call = m.msync()
		default:
			m.load(page)
		}
	}
}

func (s *sim) sharesWord() bool { return s.opts.Seed%4 >= 2 }

// store changes one spot, unless the page fault must wait.
func (m *mount) store(spot int) {
	k := &m.kernel
	page, off := spotOffset(spot)/writeback.PageBytes, spotOffset(spot)%writeback.PageBytes
	if !m.load(page) {
		return
	}
	k.stored[spot] = byte(m.rng.IntN(3))
	k.stores[spot]++
	k.lost[spot] = false
	k.pages[page].data[off] = k.stored[spot]
	k.pages[page].dirty = true
	m.tracef("mount %d: stores %d at %d", m.number, k.stored[spot], spotOffset(spot))
}

// storeWord stores a value in the shared word. No two values have the same first byte, because stores that change
// different bytes of a word are merged.
func (m *mount) storeWord() {
	if len(m.wordValues) == math.MaxUint8 || !m.load(0) {
		return
	}
	if m.wordValues == nil {
		m.wordValues = map[[wordBytes]byte]bool{}
	}

	value := [wordBytes]byte{byte(len(m.wordValues) + 1)}
	for i := 1; i < wordBytes; i++ {
		value[i] = byte(m.rng.IntN(2))
	}
	m.wordValues[value] = true
	copy(m.kernel.pages[0].data[sharedWord:], value[:])
	m.kernel.pages[0].dirty = true
	m.tracef("mount %d: stores the word %x", m.number, value)
}

// load checks the bytes of a page. It returns false if the page fault must wait.
func (m *mount) load(page int) bool {
	p := &m.kernel.pages[page]
	if p.data == nil && (p.inFlight != nil || !m.fill(page)) {
		return false
	}

	for spot := range spotCount {
		owner := &m.mounts[spot%2].kernel
		// Until a kernel without a lease has dropped its pages, they may lack the other mount's writes.
		known := owner == &m.kernel || (owner.synced[spot] == owner.stores[spot] && !m.kernel.leaseless)
		off := spotOffset(spot) - page*writeback.PageBytes
		if known && !owner.lost[spot] && off >= 0 && off < len(p.data) && p.data[off] != owner.stored[spot] {
			m.fail("mount %d has %d at %d, want %d", m.number, p.data[off], spotOffset(spot), owner.stored[spot])
		}
	}

	if word := [wordBytes]byte(p.data[sharedWord:]); page == 0 && word != [wordBytes]byte{} && !m.wordValues[word] {
		m.fail("mount %d has the word %x, which nobody has stored", m.number, word)
	}
	return true
}

// fill answers the READ of a page. It returns false if the request must wait.
func (m *mount) fill(page int) bool {
	if m.kernel.leaseless {
		return false
	}

	ok := m.updateView(coherence.NewRetriableObjectRead(coherence.Bytes(m.ino)))
	m.pendingNotifies = append(m.pendingNotifies, m.core.TakeNotifies()...)
	if ok && m.file.NeedsMerge(m.view.Index()) {
		m.stepMerge()
		return false
	}
	if !ok || m.file.Diverting() || m.view.Index() < m.kernel.showsFrom {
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
	if m.kernel.leaseless {
		m.file.MarkLate()
	}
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
		if m.file.Unflushed() || !m.allReleased() || !m.released.Has(m.kernel.showsFrom) {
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

// dropPage makes the kernel send a page if it is dirty, and forget it.
func (m *mount) dropPage(page int) {
	p := &m.kernel.pages[page]
	if p.dirty || m.opts.Seed%2 == 0 {
		m.sendPage(page)
	}
	m.kernel.overdue = m.kernel.overdue || p.inFlight != nil
	p.data = nil
}

// stepDrop continues the notify with this ID, and the merges that follow it. It reports whether they have ended.
func (m *mount) stepDrop(id uint64) bool {
	k := &m.kernel
	if k.dropped == nil {
		k.dropped = map[uint64]int{}
	}

	if k.leaseless {
		k.overdue = true
		delete(k.dropped, id)
		return true
	}

	if page := k.dropped[id]; page < pageCount {
		m.dropPage(page)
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

// stepMerge reads the old bytes for the next merge, or the newest ones, or passes both to the File.
func (m *mount) stepMerge() {
	k := &m.kernel
	switch merge := k.merge; {
	case merge == nil:
		m.beginMerge()
	case merge.newest.Ranges == nil:
		merge.newest = m.readForMerge(merge.PageMerge, m.core.Applied())
	default:
		k.merge = nil
		k.mayDivert = k.mayDivert || (k.overdue && m.released.Has(merge.Base+1))
		m.report.Merges++
		if k.leaseless {
			m.report.LateMerges++
		}
		if m.opts.Break == IgnoreCollisions {
			merge.newest.Ranges = merge.old.Ranges
		}
		if m.file.Merge(merge.PageMerge, merge.old, merge.newest) {
			m.report.Collisions++
			if !m.sharesWord() {
				m.fail("mount %d reports a collision, although the programs change different bytes", m.number)
			}
		}
	}
}

// beginMerge reads the old bytes for the next merge, unless they are gone.
func (m *mount) beginMerge() {
	k := &m.kernel
	merge, ok := m.file.NextMerge()
	if !ok {
		return
	}

	if m.released.Has(merge.Base + 1) {
		k.mayDivert = k.mayDivert || k.overdue
		if !k.overdue || m.chance(4) {
			m.file.MergeFailed(merge)
			return
		}
	}
	if old := m.readForMerge(merge, merge.Base); old.Ranges != nil {
		k.merge = &runningMerge{PageMerge: merge, old: old}
	}
}

// readForMerge returns the pages of a merge in the view at index, or no ranges if the read must wait.
func (m *mount) readForMerge(merge writeback.PageMerge, index uint64) writeback.PageBytesAt {
	v := m.viewAt(index)
	defer v.Close()
	st, _ := v.Stat(m.ino)
	at := writeback.PageBytesAt{Index: index, Size: st.Size}
	overlay, ok := m.file.Overlay(index, st, 0, m.size())
	if !ok {
		return at
	}

	data := m.committedBytes(m.region, v, st.Size)
	for _, r := range overlay.Committed {
		m.copyRange(m.region, data, r)
	}
	for _, r := range merge.Pages {
		at.Ranges = append(at.Ranges, data[r.Off:r.End])
	}
	return at
}

// mayDivertPages reports whether mapped pages may go into a conflict copy.
func (m *mount) mayDivertPages() bool { return m.kernel.mayDivert || m.kernel.inherited }

// endMappingProgram drops the kernel's pages, as when the program has lost writes and another one takes its place.
func (m *mount) endMappingProgram() {
	k := &m.kernel
	k.pages = [pageCount]cachedPage{}
	for spot := range spotCount {
		k.lost[spot] = k.lost[spot] || k.synced[spot] != k.stores[spot]
	}
}

// beginLeaseless lets changes be released without this mount, until its kernel has dropped all pages.
func (m *mount) beginLeaseless() {
	m.tracef("mount %d: has no lease", m.number)
	m.kernel.leaseless = true
	m.kernel.dropBefore = 0
}

// stepLeaseless drops the next page, or gives the mount its next lease.
func (m *mount) stepLeaseless() {
	k := &m.kernel
	if k.dropBefore < pageCount {
		m.dropPage(k.dropBefore)
		k.dropBefore++
	} else {
		k.leaseless = false
	}
}

// crashWithPages replaces the daemon, while the kernel keeps its pages. The next daemon repeats the uncommitted writes
// if the File allows that. If it cannot, or they go into a conflict copy, the mount ends.
func (m *mount) crashWithPages() {
	m.tracef("mount %d: killed", m.number)
	m.report.Crashes++
	k := &m.kernel
	if m.delayedOp != nil && m.chance(2) {
		m.delayedOp()
	}
	m.delayedOp = nil

	// A page that a finished notify has left on its way counts as one that the daemon was reading.
	hasLostWrites := (m.file.Unflushed() && !m.file.Repeatable()) ||
		(k.overdue && slices.ContainsFunc(k.pages[:], func(p cachedPage) bool { return p.inFlight != nil }))
	missed := &writeback.MissedWrites{Unknown: m.file.RepeatMayOverwrite()}
	var spool []spooledWrite
	m.file.ForEachWrite(func(off int64, p []byte) { spool = append(spool, spooledWrite{off, slices.Clone(p)}) })

	m.file = &writeback.File{Ino: m.ino}
	m.flushes = nil
	k.merge = nil
	k.mayDivert = missed.Unknown
	k.inherited = false
	m.inheritUnseenWrites()
	m.beginLeaseless()

	// The next daemon catches up with the log before it repeats the writes and serves the kernel.
	for _, c := range m.changes[m.nextChange:] {
		for _, w := range c.Writes {
			if m.isForeign(c.Session) {
				missed.Add(w)
				isOverwritten := func(s spooledWrite) bool { return s.overlaps(w) }
				k.mayDivert = k.mayDivert || slices.ContainsFunc(spool, isOverwritten)
			}
		}
	}
	m.catchUp(math.MaxUint64)

	if m.opts.Break == RepeatBlindly {
		missed = &writeback.MissedWrites{}
	}
	if hasLostWrites {
		m.endMappingProgram()
	} else if len(spool) > 0 {
		m.report.Repeats++
		for _, w := range spool {
			m.file.Repeat(m.eventContext(m), w.off, w.data, missed)
		}
		m.finishFlushes()
	}
	k.showsFrom = m.core.Applied()
}

// spooledWrite is an uncommitted write that the next daemon repeats.
type spooledWrite struct {
	off  int64
	data []byte
}

func (s spooledWrite) overlaps(w meta.WrittenRanges) bool {
	return slices.ContainsFunc(w.Ranges, func(r meta.ByteRange) bool {
		return r.Off < s.off+int64(len(s.data)) && s.off < r.End
	})
}

// inheritUnseenWrites tells the File of a new daemon of the applied writes that the kernel's pages may lack.
func (m *mount) inheritUnseenWrites() {
	for _, c := range m.changes[:m.nextChange] {
		if c.Index <= m.kernel.droppedTo || !m.isForeign(c.Session) || m.opts.Break == ForgetUnseenWrites {
			continue
		}
		for _, w := range c.Writes {
			for _, r := range w.Ranges {
				m.file.InheritUnseenWrites(c.Index, r)
				m.kernel.inherited = true
			}
		}
	}
}

// settleMapped syncs both maps without faults. Then both must have all stores.
func (s *sim) settleMapped() {
	for _, m := range s.mounts {
		for m.kernel.leaseless {
			m.stepLeaseless()
		}
		for page := range pageCount {
			m.sendPage(page)
		}
	}
	s.finishSharedWork()
	for _, m := range s.mounts {
		m.kernel.synced = m.kernel.stores
	}

	for _, m := range s.mounts {
		for page := range pageCount {
			if s.fault == "" && !m.load(page) {
				s.fail("at the end mount %d cannot read", m.number)
			}
		}
	}
}
