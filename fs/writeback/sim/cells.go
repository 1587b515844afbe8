package sim

import (
	"slices"
	"strings"

	"dfs/cluster/lease"
	"dfs/cluster/state"
	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// With Options.Shared both mounts write to one file, which is divided into cells. Each writes to every second cell, so
// most blocks have bytes of both. The real coherence.Core of each mount decides which state its programs
// see. Changes, notifies to the kernel and releases take any time, and the two replicas follow the log at their own
// pace.
//
// A read shows every cell whole. A mount's own cells have their newest contents. Those of the other mount are not older
// than at its last close, nor than what any earlier read has shown.

const (
	cellBytes = 100
	valuesMax = 250 // versions of a cell before their bytes repeat
)

// cellVersions says which versions of one cell a read may show. The writes to a cell are numbered from 1.
type cellVersions struct {
	newest int // last written
	floor  int // no mount may read an older one
	own    int // the writing mount reads no older one; 0 after the end of its daemon
}

// promise records that no mount may read a version before n any more.
func (c *cellVersions) promise(n int) { c.floor = max(c.floor, n) }

// mountCoherence is a mount's part in the coherence of the drive.
type mountCoherence struct {
	core            *coherence.Core
	nextChange      int                // the first change in sim.changes that this replica does not have
	pendingNotifies []coherence.Notify // to the kernel
	begunNotifies   map[uint64]bool    // those that the kernel is carrying out
	released        lease.LogIndexSet  // as far as this mount knows
}

// Applied implements state.Subscriber.
func (s *sim) Applied(a state.AppliedEntry) { s.changes = append(s.changes, meta.ChangeOf(a)) }

// Reset implements state.Subscriber.
func (s *sim) Reset(uint64) {}

// setUpShared fills the file and gives every mount its coherence.
func (s *sim) setUpShared() {
	first := s.mounts[0]
	first.file.Write(s.eventContext(first), 0, make([]byte, s.size()))
	first.finishFlushes()

	s.cells = make([]cellVersions, s.size()/cellBytes)
	log := first.log
	log.Machine().Subscribe(s)
	index := first.view.Index()
	for _, m := range s.mounts {
		m.refreshView()
		m.mountCoherence = &mountCoherence{
			core:          coherence.NewCore(m.session, index),
			begunNotifies: map[uint64]bool{},
			released:      lease.NewLogIndexSet(index, nil),
		}
		m.core.LeaseGranted()
		m.core.Release(m.released)
	}
}

// newestView returns the newest state of this mount's replica.
func (m *mount) newestView() meta.View {
	at := uint64(0)
	if m.mountCoherence != nil {
		at = m.core.Applied()
	}
	return m.viewAt(at)
}

// viewAt returns the state after index.
func (m *mount) viewAt(index uint64) meta.View {
	if m.daemon != nil {
		return meta.NewView(m.daemon.machine.At(index))
	}
	v, _ := m.log.At(index)
	return v
}

// updateView updates the view to the state that coherence permits for q. It returns false if q must wait.
func (m *mount) updateView(q *coherence.RetriableObjectRead) bool {
	if m.daemon != nil && !m.daemon.hasLease() {
		return false
	}
	d := m.core.Answer(q)
	if d.Wait {
		return false
	}
	if m.view != nil {
		m.view.Close()
	}
	m.view = m.viewAt(d.At)
	return true
}

// catchUp applies the log to this mount's replica, up to index.
func (m *mount) catchUp(index uint64) {
	for m.mountCoherence != nil && m.core.Applied() < index && m.applyNext() {
	}
}

// applyNext applies the next change to this mount's replica. It returns false if there is none.
func (m *mount) applyNext() bool {
	if m.nextChange == len(m.changes) {
		return false
	}
	m.outdatePages(m.changes[m.nextChange])
	m.core.Apply(m.changes[m.nextChange])
	m.receiveChanges(m.changes[m.nextChange])
	m.nextChange++
	m.pendingNotifies = append(m.pendingNotifies, m.core.TakeNotifies()...)
	return true
}

// stepReplica does one step of this mount's replica, of its kernel or of its lease. It returns false if there is none.
func (m *mount) stepReplica() bool {
	order := m.rng.Perm(3)
	return slices.ContainsFunc(order, func(kind int) bool {
		switch kind {
		case 0:
			return m.applyNext()
		case 1:
			return m.notifyNext()
		}
		return m.receiveRelease()
	})
}

// notifyNext lets the kernel begin or end one notify.
func (m *mount) notifyNext() bool {
	if len(m.pendingNotifies) == 0 {
		return false
	}
	i := m.rng.IntN(len(m.pendingNotifies))
	id := m.pendingNotifies[i].ID
	if !m.begunNotifies[id] {
		m.begunNotifies[id] = true
		m.core.NotifyBegun(id)
		if m.daemon != nil && m.pendingNotifies[i].Kind == coherence.InvalBytes {
			m.daemon.pages = nil
		}
		return true
	}

	if m.opts.Mapped && m.pendingNotifies[i].Kind == coherence.InvalBytes && !m.stepDrop(id) {
		return true
	}

	delete(m.begunNotifies, id)
	m.pendingNotifies = slices.Delete(m.pendingNotifies, i, i+1)
	m.core.NotifyDone(id)
	if !m.kernel.leaseless {
		m.kernel.droppedTo = m.core.Acked().Prefix
	}
	m.pendingNotifies = append(m.pendingNotifies, m.core.TakeNotifies()...)
	return true
}

// receiveRelease tells the mount which changes both kernels have acknowledged.
func (m *mount) receiveRelease() bool {
	acked := min(m.mounts[0].core.Acked().Prefix, m.mounts[1].core.Acked().Prefix)
	if acked <= m.released.Prefix {
		return false
	}
	m.released = lease.NewLogIndexSet(acked, nil)
	m.core.Release(m.released)
	m.releaseOverlays()
	return true
}

// sharedProgram returns a program that writes, closes and reads on m.
func (s *sim) sharedProgram(m *mount) func() {
	var call pendingCall
	return func() {
		if call != nil && !call() {
			return
		}
		switch k := s.rng.IntN(6); {
		case m.number > 1: // the third mount of Options.Raft has no cells
			call = m.readShared()
		case k < 3:
			call = m.writeCell(2*s.rng.IntN(len(s.cells)/2) + m.number)
		case k == 3:
			call = m.closeShared()
		default:
			call = m.readShared()
		}
	}
}

// writeCell returns a call that writes the next version of cell i.
func (m *mount) writeCell(i int) pendingCall {
	value := (m.cells[i].newest+1)%valuesMax + 1
	return m.untilDone(func() bool {
		p := strings.Repeat(string([]byte{byte(value)}), cellBytes)
		done := m.file.Write(m.eventContext(m), int64(i)*cellBytes, []byte(p))
		if done {
			m.unclosed = true
			m.cells[i].newest++
			m.cells[i].own = m.cells[i].newest
			if d := m.daemon; d != nil && d.pages != nil {
				copy(d.pages[i*cellBytes:], p)
			}
		}
		return done
	})
}

// closeShared flushes, and returns when the other mount sees the bytes.
func (m *mount) closeShared() pendingCall {
	atStart := slices.Clone(m.cells)
	fences := m.fences
	flush := m.flushAll()
	return func() bool {
		switch {
		case flush != nil && !flush.ended:
			return false
		case flush != nil && flush.err != nil, m.fences != fences:
			return true // the program gets an error
		case m.file.Unflushed(): // a flush takes only a part after earlier ones have failed
			flush = m.flushAll()
			return false
		}

		if !m.allReleased() {
			return false
		}
		for i := m.number; i < len(atStart); i += 2 {
			m.cells[i].promise(atStart[i].own)
		}
		m.markClosed()
		m.tracef("mount %d: closed", m.number)
		return true
	}
}

// allReleased reports whether this mount's commits are released. A close waits for that.
func (m *mount) allReleased() bool {
	_, newest := m.file.Unreleased()
	return m.released.Has(newest) || m.opts.Break == CloseEarly
}

// readShared reads the file and checks what it shows.
func (m *mount) readShared() pendingCall {
	read := coherence.NewRetriableObjectRead(coherence.Bytes(m.ino))
	atStart := slices.Clone(m.cells) // when the read begins
	return func() bool {
		data, ok := m.readPages(read)
		if !ok {
			return false
		}
		for i := range m.cells {
			m.checkCell(i, atStart[i].floor, data[i*cellBytes:(i+1)*cellBytes])
		}
		return true
	}
}

// readPages returns the file from the kernel's cache, or else from the daemon. ok is false if the read must wait.
func (m *mount) readPages(q *coherence.RetriableObjectRead) (data string, ok bool) {
	d := m.daemon
	if d != nil && d.pages != nil && d.Clock() < d.leaseUntil {
		m.report.CachedReads++
		return string(d.pages), true
	}
	if !m.updateView(q) {
		return "", false
	}
	got, ok := m.read()
	if ok && d != nil {
		d.pages = []byte(got.data)
		d.acknowledge() // old bytes need another notify
	}
	return got.data, ok
}

// checkCell expects that data is a whole version of cell i, and not older than floor.
func (m *mount) checkCell(i, floor int, data string) {
	c := &m.cells[i]
	if i%2 == m.number {
		floor = max(floor, c.own)
	}
	for n := c.newest; n >= floor; n-- {
		want := byte(0)
		if n > 0 {
			want = byte(n%valuesMax + 1)
		}
		if strings.Count(data, string([]byte{want})) == cellBytes {
			if i%2 != m.number { // its own writes may not be committed yet
				c.promise(n)
			}
			return
		}
	}
	m.fail("mount %d reads %x... in cell %d, which has contents %d to %d", m.number, data[:4], i, floor, c.newest)
}

// finishSharedWork completes all remaining work without faults.
func (s *sim) finishSharedWork() {
	for tries := 0; s.fault == ""; tries++ {
		if tries > 100000 {
			s.fail("some work does not end")
		}
		busy := false
		for _, m := range s.mounts {
			busy = m.stepReplica() || busy
			if m.file.Unflushed() && len(m.flushes) == 0 {
				m.flush(writeback.FlushOptions{})
			}
			for _, flush := range slices.Clone(m.flushes) {
				m.stepFlush(flush)
				busy = true
			}
		}
		if !busy {
			break
		}
	}
}

// settleShared completes all remaining work. Then both mounts must read the newest contents.
func (s *sim) settleShared() {
	s.finishSharedWork()
	for i := range s.cells {
		s.cells[i].floor = s.cells[i].newest
	}
	for _, m := range s.mounts {
		if s.fault == "" && !m.readShared()() {
			s.fail("at the end mount %d cannot read", m.number)
		}
	}
}
