package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// pendingCall continues a running system call, and reports whether it has ended.
type pendingCall func() bool

// writerProgram returns the only program that changes the file. Each call continues its system call.
func (s *sim) writerProgram() func() {
	m := s.mounts[0]
	var call pendingCall
	return func() {
		if call != nil && !call() {
			return
		}
		call = nil
		if s.chance(40) {
			m = s.handOver(m)
			return
		}
		if s.opts.Acquires && s.chance(2) {
			m.acquire()
		}
		call = s.nextCall(m)
	}
}

// nextCall begins a random system call on m, or causes a fault. It returns nil if nothing is left to continue.
func (s *sim) nextCall(m *mount) pendingCall {
	m.appendedInPlace = m.appendedInPlace && m.file.Unflushed()

	off := s.rng.Int64N(s.size())
	if end := extent.Ceil(s.model.newest().size); s.opts.Blackouts && end < s.size() && s.chance(2) {
		off = end
	}
	if s.chance(3) {
		off = off / blockstore.Size * blockstore.Size
	}
	base := s.region.Off
	p := []byte(strings.Repeat(string(rune('a'+s.rng.IntN(26))), 1+s.rng.IntN(int(min(1500, s.size()-off)))))

	switch k := s.rng.IntN(20); {
	case k < 6:
		return m.change(func(event writeback.EventContext) bool { return m.file.Write(event, base+off, p) },
			func(c fileContent) fileContent {
				return c.write(off, p)
			})
	case k < 8 && s.model.newest().size+int64(len(p)) <= s.size() && s.model.newest().size > 0:
		m.appendedInPlace = m.appendedInPlace || m.file.Delegated()
		return m.change(func(event writeback.EventContext) bool {
			return m.file.Append(event, p)
		}, func(c fileContent) fileContent {
			return c.write(c.size, p)
		})
	case k < 10:
		return m.truncate(base+off, off)
	case k == 10 && s.chance(2):
		return m.change(func(event writeback.EventContext) bool { return m.file.Grow(event, base+off, false) },
			func(c fileContent) fileContent {
				c.size = max(c.size, off)
				return c
			})
	case k == 10:
		return m.chmod(uint32(s.rng.IntN(0o1000)))
	case k < 13:
		return m.close(s.chance(2) && s.opts.Crashes && !s.opts.Raft)
	case m.daemon != nil: // its faults come from outside
		return m.checkRead()
	case k == 13:
		m.refreshView()
	case k == 14 && s.opts.Crashes && s.chance(2):
		m.killAndCompare()
	case k == 15 && s.opts.SessionEnds && s.chance(2):
		s.tracef("mount %d: its session ends", m.number)
		m.renewSession()
		if m.opts.Break == KeepSessionExtents {
			return nil
		}
		// The program had a lock since its last close. Of a series of ops the first ones may be in the log.
		if !s.opts.Crashes && !m.flushWasSplit && s.chance(3) {
			apart := m.mayCommitApart()
			m.file.LoseLocks(fault.Ended)
			m.file.EndDelegation()
			m.writeJournal()
			m.finishFlushes()
			s.compareAllowingMix(m, apart)
			return nil
		}
		m.file.EndDelegation()
	case k == 16 && s.opts.PowerCuts:
		s.tracef("power cut")
		s.disk.cutPower()
	case (k == 17 || k == 18) && s.opts.Blackouts:
		m.blackout()
	case k == 19 && s.opts.Blackouts:
		m.markDurable()
	default:
		return m.checkRead()
	}
	return nil
}

// checkRead reads the file and expects the newest state. Appended bytes get their offset first, unless that is
// impossible.
func (m *mount) checkRead() pendingCall {
	var awaited *runningFlush
	fences := m.fences
	return func() bool {
		if awaited != nil && !awaited.ended {
			return false
		}
		if m.fences != fences {
			return true // the handle has failed
		}
		if m.file.Appending() && (awaited == nil || awaited.err == nil) {
			awaited = m.flushAll()
			return false
		}
		got, ok := m.readCoherently()
		if ok && got != m.model.newest() {
			m.fail("mount %d reads\n\t%v, want\n\t%v", m.number, got, m.model.newest())
		}
		return ok
	}
}

// flushAll starts a flush of all changes, or returns the running one.
func (m *mount) flushAll() *runningFlush {
	if flush := m.flush(writeback.FlushOptions{}); flush != nil || len(m.flushes) == 0 {
		return flush
	}
	return m.flushes[len(m.flushes)-1]
}

// change returns a call that repeats event after a flush until it returns true, and then applies update to the model.
func (m *mount) change(event func(writeback.EventContext) bool, update func(fileContent) fileContent) pendingCall {
	var awaited *runningFlush
	fences := m.fences
	return func() bool {
		if awaited != nil && !awaited.ended {
			return false
		}
		if m.fences != fences {
			return true // the handle has failed
		}
		if !event(m.eventContext(m)) {
			awaited = m.flushAll()
			return false
		}

		m.writeJournal()
		m.model.change(update)
		m.unclosed = true
		m.tracef("mount %d: written: %v", m.number, m.model.newest())
		if m.chance(6) {
			m.flush(writeback.FlushOptions{}) // in the background
		}
		return true
	}
}

// truncate returns a call that sets the size of the file. off is the same size, counted from the start of the region.
func (m *mount) truncate(size, off int64) pendingCall {
	var priorFlush *runningFlush
	return func() bool {
		if m.file.Flushing() || len(m.flushes) > 0 {
			return false
		}
		if priorFlush != nil && priorFlush.err != nil {
			return true // the program gets the error
		}
		if fl := m.file.BeforeTruncate(size); fl != nil {
			priorFlush = m.trackFlush(fl)
			return false
		}

		update := func(c fileContent) fileContent { return c.truncate(off) }
		if m.file.Truncate(m.eventContext(m), size) {
			m.writeJournal()
			m.model.change(update)
			m.tracef("mount %d: truncated here: %v", m.number, m.model.newest())
			return true
		}

		cutTail := m.file.TailCutBy(size)
		op := meta.SetAttr{Ino: m.ino, Mask: meta.SetSize, Size: size, Time: 1}
		_, err := m.setattr(op)
		if errors.Is(err, errKilled) {
			m.model.mayCommit(update)
			return false
		}
		if err != nil {
			m.fail("truncate: %v", err)
		}

		m.model.syncedSize = min(m.model.syncedSize, off)
		m.file.Truncated(m.eventContext(m), op, cutTail)
		m.writeJournal()
		m.model.commit(update)
		m.tracef("mount %d: truncated: %v", m.number, m.model.newest())
		return true
	}
}

// setattr changes attributes through the log, and returns the previous ones.
func (m *mount) setattr(op meta.SetAttr) (previous meta.Inode, err error) {
	if m.daemon != nil {
		return m.daemon.setattr(op)
	}
	if m.delayedOp != nil && m.chance(2) {
		m.delayedOp()
	}
	m.delayedOp = nil
	v, _ := m.log.At(0)
	previous, err = v.Stat(m.ino)
	v.Close()
	if err == nil {
		_, err = m.log.Apply(bg, op)
	}
	m.refreshView()
	return previous, err
}

// chmod sets the mode.
func (m *mount) chmod(mode uint32) pendingCall {
	op := meta.SetAttr{Ino: m.ino, Mask: meta.SetMode, Mode: mode, Time: 1}
	update := func(c fileContent) fileContent {
		c.mode = mode
		return c
	}
	var awaited *runningFlush
	return func() bool {
		switch {
		case awaited != nil && !awaited.ended:
			return false
		case !m.hasAcquired && m.file.SetAttrs(m.eventContext(m), op):
			m.model.change(update)
			return true
		case m.file.MustFlushBefore(op):
			awaited = m.flushAll()
			return false
		}

		_, err := m.setattr(op)
		if errors.Is(err, errKilled) {
			m.model.mayCommit(update)
			return false
		}
		if err != nil {
			m.fail("chmod: %v", err)
		}
		m.model.commit(update)
		return true
	}
}

// close flushes, or leaves that to a delayed flush. If it succeeds, the end of the daemon loses nothing that was
// written before.
func (m *mount) close(delayed bool) pendingCall {
	state := m.model.newestNumber()
	fences := m.fences
	if delayed && m.file.DelayFlush(m.eventContext(m)) {
		if m.opts.Break == ForgetRecords {
			m.file.TakeJournal()
		}
		m.writeJournal()
		m.model.promise(state)
		m.tracef("mount %d: closed, state %d is in the journal", m.number, state)
		return nil
	}

	flush := m.flush(writeback.FlushOptions{Sync: m.chance(3), Awaited: true})
	if flush == nil && len(m.flushes) > 0 {
		flush = m.flushes[len(m.flushes)-1]
	}
	return func() bool {
		if flush != nil && !flush.ended {
			return false
		}
		if m.daemon != nil && !m.allReleased() {
			return false
		}
		if m.fences == fences && (flush == nil || (flush.err == nil && !m.file.Pending())) {
			m.model.promise(state)
			for i := range m.model.records[m.number] {
				m.model.records[m.number][i].closed = true
			}
			m.markClosed()
			m.tracef("mount %d: closed, state %d is committed", m.number, state)
		}
		return true
	}
}

// acquire delegates the file to m if no mount has changes of it, as vfs.FS.adoptDelegation does.
func (m *mount) acquire() {
	isBusy := func(other *mount) bool { return !other.file.Idle() || other.delayedOp != nil }
	if m.file.Delegated() || slices.ContainsFunc(m.mounts, isBusy) {
		return
	}

	m.endLoggedDelegation()
	if _, err := m.log.Apply(bg, meta.AcquireDelegations{Inos: []meta.Ino{m.ino}}); err != nil {
		m.fail("acquire: %v", err)
	}
	m.refreshView()
	st, _ := m.view.Stat(m.ino)
	m.file.Delegate(st.Size)
	m.hasAcquired = true
	if st.Size > 0 {
		m.report.Acquires++
	}
	m.tracef("mount %d has acquired the file with %d bytes", m.number, st.Size)
}

// endLoggedDelegation ends the file's delegation in the log, if it has one.
func (m *mount) endLoggedDelegation() {
	v, _ := m.log.At(0)
	st, _ := v.Stat(m.ino)
	v.Close()
	if st.DelegatedTo == 0 {
		return
	}
	if _, err := m.log.Apply(bg, meta.EndDelegation{Session: st.DelegatedTo, Inos: []meta.Ino{m.ino}}); err != nil {
		m.fail("end of the delegation: %v", err)
	}
}

// handOver gives the file to the other mount, which recalls it.
func (s *sim) handOver(m *mount) *mount {
	m.finishFlushes()
	m.file.EndDelegation()
	m.endLoggedDelegation()

	s.model.promise(s.model.newestNumber())
	next := s.mounts[1-m.number]
	next.refreshView()
	s.tracef("mount %d has the file", next.number)
	s.compare(next)
	return next
}

// compare expects that m, which has no changes of its own, reads one of the states of the model.
func (s *sim) compare(m *mount) {
	if got, ok := m.read(); s.fault == "" && (!ok || !s.model.acceptFound(got)) {
		s.fail("mount %d finds\n\t%v, want one of\n\t%v", m.number, got, s.model.states)
	}
}

// mayCommitApart reports whether appended bytes may be committed apart from the other bytes of their flush.
func (m *mount) mayCommitApart() bool { return m.appendedInPlace && !m.file.Delegated() }

// killAndCompare kills the daemon, and expects that the next one reads a state of the model.
func (m *mount) killAndCompare() {
	apart := m.mayCommitApart()
	m.kill()
	m.compareAllowingMix(m, apart)
}

// compareAllowingMix is like compare. But if apart is set, each byte may come from a different state.
func (s *sim) compareAllowingMix(m *mount, apart bool) {
	if got, ok := m.read(); ok && apart && s.model.isMixOfStates(got) {
		s.model.restart(got)
	}
	s.compare(m)
}

// appendProgram returns a program that appends records to the file through m, and sometimes closes it. While the file
// is delegated to the first mount, the second program waits. The first one also writes the header of the file.
func (s *sim) appendProgram(m *mount) func() {
	var call pendingCall
	return func() {
		if (m.number == 1 && s.mounts[0].file.Delegated()) || (call != nil && !call()) {
			return
		}
		call = nil
		switch {
		case !s.opts.Acquires:
		case m.number == 1: // the log refuses its changes of a file that the other mount has acquired
			m.endLoggedDelegation()
		case !m.file.Delegated() && s.chance(8):
			for _, each := range s.mounts {
				each.finishFlushes()
			}
			m.acquire()
		}

		switch {
		case s.chance(3):
			call = m.close(false)
			return
		case m.number == 0 && m.file.Delegated() && s.chance(8):
			s.tracef("mount 0: its lease is lost")
			m.file.MarkLate()
			m.file.EndDelegation()
			return
		case m.number == 0 && len(s.model.header) > 0 && s.chance(4):
			call = m.writeHeader()
			return
		}

		text := fmt.Sprintf("<%d %d %s>",
			m.number, len(s.model.records[m.number])+1, strings.Repeat("x", s.rng.IntN(700)))
		call = m.untilDone(func() bool {
			done := m.file.Append(m.eventContext(m), []byte(text))
			if done {
				s.model.records[m.number] = append(s.model.records[m.number], appendRecord{text: text})
			}
			return done
		})
	}
}

// writeHeader writes another header.
func (m *mount) writeHeader() pendingCall {
	text := strings.Repeat(string(rune('a'+m.rng.IntN(26))), len(m.model.header))
	return m.untilDone(func() bool {
		done := m.file.Write(m.eventContext(m), 0, []byte(text))
		if done {
			m.model.header = text
		}
		return done
	})
}

// untilDone repeats an event after a flush until it returns true.
func (m *mount) untilDone(event func() bool) pendingCall {
	var awaited *runningFlush
	return func() bool {
		if awaited != nil && !awaited.ended {
			return false
		}
		done := event()
		if !done {
			awaited = m.flushAll()
		}
		return done
	}
}

// compareRecords expects the newest header, and every record once, in the order of its writer, in the view of m.
func (s *sim) compareRecords(m *mount) {
	st, _ := m.view.Stat(m.ino)
	data := make([]byte, st.Size)
	list, _ := m.view.Extents(m.ino, 0, st.Size)
	for _, e := range list {
		copy(data[e.Off:min(e.ValidEnd(), st.Size)], s.disk.bytesOf(e))
	}

	got, hasHeader := strings.CutPrefix(string(data), s.model.header)
	if !hasHeader {
		s.fail("the file begins with %.12q, want %.12q", got, s.model.header)
		return
	}

	want := 0
	for n, records := range s.model.records {
		pos := 0
		for _, r := range records {
			i := strings.Index(got[pos:], r.text)
			if i < 0 && r.mayBeLost {
				continue
			}
			if i < 0 {
				s.fail("record %.12s of mount %d is missing or out of order", r.text, n)
				return
			}
			pos += i + len(r.text)
			want += len(r.text)
		}
	}

	if len(got) != want {
		s.fail("the file has %d bytes, the records have %d", len(got), want)
	}
	s.report.Reads++
}
