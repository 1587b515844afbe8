package sim

import (
	"bytes"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// With Options.Streams one program writes a large file from front to back, and waits for room in the buffer as fs/vfs
// does. Now and then it also overwrites, appends, truncates, pauses and closes. Writes begin and end at the borders of
// segments, and fill them with their own number, so one byte tells the state of a segment. The rules:
//
//   - A commit names only synced extents.
//   - In the log, a segment never returns to an older write. Without overwrites the file has no holes there.
//   - The writer reads the newest bytes. After a crash, each segment is at least as new as at the last close.
//   - The buffers stay within their limits, and a write never waits for windows that wait for it.

const (
	streamSteps       = 1000
	segmentsPerWindow = 4
	streamSegments    = 12 * segmentsPerWindow
	streamWritesMax   = 255 // the number of a write is one byte
)

// segmentOffset returns the offset of segment i. Every second segment begins in the middle of a block.
func segmentOffset(i int) int64 { return int64(i/2)*(writeback.WindowBytes/2) + int64(i%2)*100 }

// segmentNumbers has the number of a write for each segment; 0: none.
type segmentNumbers [streamSegments]byte

// count returns the number of segments up to the last written one.
func (n *segmentNumbers) count() int { return len(bytes.TrimRight(n[:], "\x00")) }

// streamModel has the states of the streamed file.
type streamModel struct {
	written, closed, logged segmentNumbers

	writes     [][2]int // the first segment and the end of each write
	overwrites bool     // the program may overwrite segments
	limits     writeback.BufferLimits
	otherFiles int64  // memory that other files of the mount take
	data       []byte // of the write in progress
}

// streamProgram returns the program that writes the file through the first mount.
func (s *sim) streamProgram() func() {
	m := s.mounts[0]
	limit := int64(3+s.rng.IntN(6)) * writeback.WindowBytes
	s.stream = &streamModel{overwrites: s.chance(2), limits: writeback.BufferLimits{File: limit, Mount: 2 * limit}}
	if s.chance(3) {
		s.stream.otherFiles = limit + s.rng.Int64N(limit-2*writeback.WindowBytes)
	}
	if s.chance(2) {
		m.file.EndDelegation()
		m.endLoggedDelegation()
	}

	var call pendingCall
	return func() {
		for range 1 + s.rng.IntN(4) { // a program is faster than its flushes
			if call == nil || call() {
				call = m.nextStreamCall()
			}
		}
	}
}

// nextStreamCall begins a random system call, or causes a fault. It returns nil if nothing is left to continue.
func (m *mount) nextStreamCall() pendingCall {
	model := m.stream
	end := model.written.count()
	switch k := m.rng.IntN(100); {
	case k < 2 || end == streamSegments:
		return m.truncateStream(m.rng.IntN(end+1) * m.rng.IntN(2))
	case k < 5:
		return m.closeStream()
	case k < 10:
		m.checkStreamRead()
	case k < 12: // the program pauses, or the link is slow
		m.now += time.Duration(m.rng.IntN(6)) * time.Second
	case k < 15 && m.opts.PowerCuts:
		m.tracef("power cut")
		m.disk.cutPower()
	case k == 15 && m.opts.Crashes:
		m.kill()
		return m.restartStream()
	case k == 16 && m.opts.SessionEnds:
		return m.endStreamSession()
	case len(model.writes) == streamWritesMax:
	case k < 25 && model.overwrites:
		return m.writeStream(m.rng.IntN(end+1), false)
	default:
		return m.writeStream(end, k < 28)
	}
	return nil
}

// writeStream returns a call that writes a few segments, beginning with first.
func (m *mount) writeStream(first int, appends bool) pendingCall {
	model := m.stream
	end := min(first+1+m.rng.IntN(segmentsPerWindow), streamSegments)
	number := byte(len(model.writes) + 1)
	size := int(segmentOffset(end) - segmentOffset(first))
	model.data = slices.Grow(model.data[:0], size)[:size]
	model.data[0] = number
	for filled := 1; filled < size; filled *= 2 {
		copy(model.data[filled:], model.data[:filled])
	}

	write := m.untilDone(func() bool {
		if appends {
			return m.file.Append(m.eventContext(m), model.data)
		}
		return m.file.Write(m.eventContext(m), segmentOffset(first), model.data)
	})
	return func() bool {
		if !m.awaitStreamRoom(int64(size)+writeback.RunCost) || !write() {
			return false
		}
		m.writeJournal()
		m.tracef("write %d fills the segments from %d to %d", number, first, end)
		model.writes = append(model.writes, [2]int{first, end})
		for i := first; i < end; i++ {
			model.written[i] = number
		}

		cost := m.file.Cost() - 2*writeback.RunCost // a write across a border makes two runs
		if cost > model.limits.File {
			m.report.Overlaps++
		}
		if cost > model.limits.File*7/4 || cost+model.otherFiles > model.limits.Mount {
			m.fail("the file takes %d bytes, with limits of %+v", cost, model.limits)
		}
		m.flushFullWindows()
		return true
	}
}

// flushFullWindows starts the flushes of full windows.
func (m *mount) flushFullWindows() {
	for {
		fl := m.file.TakeFullWindow(m.stream.limits.File)
		if fl == nil {
			return
		}
		m.trackFlush(fl)
	}
}

// awaitStreamRoom reports whether a write fits into the buffer. If not, it does what vfs.FS.makeBufferRoom does.
func (m *mount) awaitStreamRoom(cost int64) bool {
	limits := m.stream.limits
	limits.MountUsed = m.file.Cost() + m.stream.otherFiles
	if m.file.Fits(cost, limits) {
		return true
	}

	m.flushFullWindows()
	switch {
	case m.file.StreamingFlush() == nil:
		m.flushAll()
	case m.file.AwaitsNextWindow() && m.opts.Break != NeverExpedite:
		m.file.ExpediteLastFlush()
	}

	// A waiting flush acts on a change when it is stepped again.
	waiting := slices.Clone(m.flushes)
	isActive := func(f *runningFlush) bool { return !f.isWaiting() }
	if len(waiting) > 0 && !slices.ContainsFunc(waiting, isActive) {
		for _, flush := range slices.Backward(waiting) {
			m.stepFlush(flush)
		}
		if !slices.ContainsFunc(waiting, isActive) {
			m.fail("a write waits for room, and all %d flushes wait too", len(waiting))
		}
	}
	return false
}

// truncateStream returns a call that leaves only the first segments.
func (m *mount) truncateStream(segments int) pendingCall {
	size := segmentOffset(segments)
	return func() bool {
		m.file.ExpediteLastFlush()
		if len(m.flushes) > 0 {
			return false
		}
		if fl := m.file.BeforeTruncate(size); fl != nil {
			m.trackFlush(fl)
			return false
		}

		if !m.file.Truncate(m.eventContext(m), size) {
			cutTail := m.file.TailCutBy(size)
			op := meta.SetAttr{Ino: m.ino, Mask: meta.SetSize, Size: size, Time: 1}
			if _, err := m.setattr(op); err != nil {
				m.fail("truncate: %v", err)
			}
			m.file.Truncated(m.eventContext(m), op, cutTail)
		}
		m.writeJournal()
		m.tracef("truncated to %d segments", segments)
		clear(m.stream.written[segments:])
		clear(m.stream.closed[segments:])
		clear(m.stream.logged[segments:])
		return true
	}
}

// closeStream returns a call that closes the file. It repeats its flush until that succeeds.
func (m *mount) closeStream() pendingCall {
	if m.opts.Crashes && m.file.DelayFlush(m.eventContext(m)) {
		m.writeJournal()
		m.tracef("closed into the journal")
		m.stream.closed = m.stream.written
		return nil
	}

	m.flush(writeback.FlushOptions{Sync: m.chance(2), Awaited: true})
	return func() bool {
		if len(m.flushes) > 0 || m.flushAll() != nil {
			return false
		}
		m.tracef("closed")
		m.stream.closed = m.stream.written
		if got := m.readStreamLog(); got != m.stream.written {
			m.fail("after a close the log has\n\t%v, want\n\t%v", got, m.stream.written)
		}
		return true
	}
}

// endStreamSession ends the mount's session. Sometimes the program had a lock, so that its unclosed bytes are dropped.
func (m *mount) endStreamSession() pendingCall {
	m.tracef("the session ends")
	m.renewSession()
	losesLocks := !m.file.Recorded() && m.chance(3)
	if losesLocks {
		m.file.LoseLocks(fault.Ended)
	}
	m.file.EndDelegation()
	if !losesLocks {
		return nil
	}
	m.finishFlushes()
	return m.restartStream()
}

// restartStream continues with the state of the log, after the mount has lost its unclosed bytes. It returns a
// call that cuts off the zeros that a truncation may have left in their place.
func (m *mount) restartStream() pendingCall {
	got := m.readStreamLog()
	for i, number := range got {
		if number < m.stream.closed[i] {
			m.fail("segment %d has write %d, but write %d was closed", i, number, m.stream.closed[i])
		}
	}
	m.stream.written = got
	return m.truncateStream(got.count())
}

// readSegments returns the segments as programs on this mount see them.
func (m *mount) readSegments() (numbers segmentNumbers, ok bool) {
	for i := range numbers {
		c, ok := m.readRegion(writeback.Range{Off: segmentOffset(i), End: segmentOffset(i) + 1})
		if !ok {
			return numbers, false
		}
		numbers[i] = c.data[0]
	}
	return numbers, true
}

// checkStreamRead expects that the writer reads the newest bytes.
func (m *mount) checkStreamRead() {
	if m.chance(2) {
		m.refreshView()
	}
	if got, ok := m.readSegments(); ok && !m.file.Appending() && got != m.stream.written {
		m.fail("the writer reads\n\t%v, want\n\t%v", got, m.stream.written)
	}
}

// readStreamLog returns the segments as the other mount sees them, and expects that they have only moved forward.
func (s *sim) readStreamLog() segmentNumbers {
	model := s.stream
	reader := s.mounts[1]
	reader.refreshView()
	got, _ := reader.readSegments()

	for i, number := range got {
		switch {
		case number < model.logged[i] || number > model.written[i]:
			s.fail("segment %d has write %d in the log, want %d to %d", i, number, model.logged[i], model.written[i])
		case number > 0 && (i < model.writes[number-1][0] || i >= model.writes[number-1][1]):
			s.fail("segment %d has the bytes of write %d, which went elsewhere", i, number)
		case number == 0 && i < got.count() && !model.overwrites:
			s.fail("segment %d is a hole in the log:\n\t%v", i, got)
		}
	}
	model.logged = got
	return got
}

// checkStreamCommit checks a commit that the log has just applied.
func (s *sim) checkStreamCommit(op meta.Commit) {
	for _, e := range op.Extents {
		if stored := s.disk.extents[e.Span.Extent]; stored == nil || !stored.synced {
			s.fail("a commit names an extent at %d that is not synced", e.Off)
		}
	}
	if len(op.Extents) > 1 && op.Extents[1].Span.Bytes() == writeback.WindowBytes {
		s.report.Joins++
	}
	s.readStreamLog()
}

// settleStream commits all remaining changes, and compares the log with the model.
func (s *sim) settleStream() {
	m := s.mounts[0]
	m.finishFlushes()
	if got := s.readStreamLog(); got != s.stream.written {
		s.fail("at the end the log has\n\t%v, want\n\t%v", got, s.stream.written)
	}
	if cost := m.file.Cost(); cost != 0 {
		s.fail("the mount has committed everything and holds %d bytes", cost)
	}
	s.checkOrphans()
}
