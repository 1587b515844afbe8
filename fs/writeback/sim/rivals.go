package sim

import (
	"encoding/binary"
	"slices"

	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// With Options.Rivals both mounts write to the same slots of the file, truncate it, and lose their leases. Each write
// fills one slot with its own number. The rules:
//
//   - A write never lands if the other mount has changed its slot or truncated the file while the write was late.
//     The exception is a commit that was made after many tries, when none of its writes was late yet.
//   - Each slot has the last write that has landed there, or zeros if a truncation has cut it off since. Several slots
//     share a block, so a commit often carries slots that its mount has not written.
//   - A mount's last write to a slot lands, or goes into a conflict copy.
//   - A conflict copy needs a late write, and a write that the other mount has crossed in one of these ways.
//
// In all other histories a conflict copy is a fault, unless a snapshot has hidden the log from a mount while it had
// unclosed bytes that were not only appended. That excuses one copy.

// starvedAfter is the number of tries after which a commit may pass over newer writes.
const starvedAfter = 4

// slotBytes returns the size of a slot.
func (s *sim) slotBytes() int64 {
	if s.opts.Crowded {
		return 32
	}
	return 256
}

// rivalWrite is one write to a slot, and what has become of it.
type rivalWrite struct {
	writer    *mount
	slot      int64
	number    uint32
	late      bool
	ended     bool // it has landed in the file or in a conflict copy
	flushed   bool // it has ended, and so has its flush, which may take several commits
	crossed   bool // the other mount has changed its slot, or truncated the file
	overtaken bool // crossed while it was late
}

func (w *rivalWrite) isLate() bool { return w.late }

// writeTracking says which writes of the log a mount has heard of, and whether it has unclosed ones of its own.
type writeTracking struct {
	heardFrom, heardTo uint64   // it has got all changes between these log indexes
	sessions           []uint64 // all that it has had
	fences             int      // times that its handles have failed
	unclosed           bool     // its program has written since its last close
	logHidden          bool     // a snapshot has hidden the log from it meanwhile
}

// changeBroadcaster passes each change to all mounts at once.
type changeBroadcaster struct{ *sim }

var _ state.Subscriber = changeBroadcaster{}

func (changeBroadcaster) Reset(uint64) {}

func (b changeBroadcaster) Applied(a state.AppliedEntry) {
	for _, m := range b.mounts {
		if m.mountCoherence == nil {
			m.receiveChanges(meta.ChangeOf(a))
		}
	}
}

// receiveChanges tells the mount's File about the writes of other mounts in these changes.
func (m *mount) receiveChanges(changes ...meta.Change) {
	for _, c := range changes {
		m.heardTo = c.Index
		for _, w := range c.Writes {
			if m.opts.Break == IgnoreTruncations {
				w.TruncGen = 0
			}
			if m.isForeign(c.Session) && m.opts.Break != IgnoreOtherWrites {
				m.file.NoteOtherWrite(c.Index, w)
			}
		}
	}
}

// isForeign reports whether the session belongs to another mount.
func (m *mount) isForeign(session uint64) bool {
	return session != 0 && session != m.session && !slices.Contains(m.sessions, session)
}

// addWriters adds to the answer of a ReadFileState what the mount knows about other mounts' writes.
func (m *mount) addWriters(action writeback.ReadFileState, v meta.View, result *writeback.FileStateResult) {
	result.Writers = writeback.Writers{OtherWroteLast: m.isForeign(result.Inode.Writer), HeardFrom: m.heardFrom}
	result.Replaced, _ = action.ReplacedBlocks(v, result.Inode)
}

// recordFence tells the model that the mount's unclosed bytes will not reach the file.
func (m *mount) recordFence() {
	if !m.logHidden && !m.hasConflict() && !m.mayDivertPages() {
		m.fail("mount %d makes a conflict copy without a conflict", m.number)
	}
	m.logHidden = false
	m.fences++
	m.report.Conflicts++
	m.mayLoseUnclosed()
	m.endMappingProgram()
}

// hasConflict reports whether the mount has a late write on its way, and one that a rival has crossed.
func (m *mount) hasConflict() bool {
	var late, crossed bool
	for _, w := range m.rivalWrites {
		if w.writer == m && !w.flushed {
			late = late || w.late
			crossed = crossed || w.crossed
		}
	}
	return late && crossed
}

// markClosed tells the model that a close has succeeded, or that the daemon is new.
func (t *writeTracking) markClosed() {
	t.unclosed = false
	t.logHidden = false
}

// divert carries out DivertToConflictCopy. The copy is not stored; its writes only count as ended.
func (m *mount) divert(a writeback.DivertToConflictCopy) writeback.ActionResult {
	if m.faultOccurs(4) {
		return writeback.ActionStopped{Err: fault.NoSpace}
	}
	a.Changes.ForEachRun(func(_ int64, data []byte) {
		for ; m.opts.Rivals && len(data) > 0; data = data[m.slotBytes():] {
			m.markEnded(m.rivalWrites[binary.BigEndian.Uint32(data)-1])
		}
	})
	return writeback.ConflictCopyDone{}
}

// rivalProgram returns a program that writes to any slot through m.
func (s *sim) rivalProgram(m *mount) func() {
	return func() {
		switch k := s.rng.IntN(16); {
		case k < 5:
			w := &rivalWrite{
				writer: m,
				slot:   s.rng.Int64N(s.size() / s.slotBytes()),
				number: uint32(len(s.rivalWrites) + 1),
			}
			s.rivalWrites = append(s.rivalWrites, w)
			p := make([]byte, s.slotBytes())
			binary.BigEndian.PutUint32(p, w.number)
			m.file.Write(s.eventContext(m), s.region.Off+w.slot*s.slotBytes(), p)
		case k < 9 && len(m.flushes) < 3:
			m.flush(writeback.FlushOptions{})
		case k == 9 && (!s.opts.Crowded || s.chance(8)):
			m.loseLease()
		case k >= 10 && s.opts.Crowded, k == 10 && s.opts.Seed%4 >= 2 && s.chance(4):
			m.finishFlushes()
			m.truncateAsRival(s.rng.Int64N(s.size() / s.slotBytes()))
		}
	}
}

// loseLease makes the mount's uncommitted writes late, in its File and in the model.
func (m *mount) loseLease() {
	m.file.MarkLate()
	if m.opts.Break == CopyAlways {
		m.file.MarkOvertaken()
	}
	m.markWritesLate()
}

// markFlushed marks the mount's ended writes as flushed, after a flush has succeeded.
func (m *mount) markFlushed() {
	m.kernel.mayDivert = m.kernel.mayDivert && m.file.Unflushed()
	for _, w := range m.rivalWrites {
		w.flushed = w.flushed || (w.writer == m && w.ended)
	}
}

func (m *mount) markWritesLate() {
	for _, w := range m.rivalWrites {
		w.late = w.late || w.writer == m
	}
}

// truncateAsRival cuts the file at a slot. All writes of m have ended.
func (m *mount) truncateAsRival(slot int64) {
	op := meta.SetAttr{Ino: m.ino, Mask: meta.SetSize, Size: m.region.Off + slot*m.slotBytes(), Time: 1}
	if op.Size >= m.stat().Size {
		return
	}

	m.tracef("mount %d: truncates at slot %d", m.number, slot)
	if _, err := m.log.Apply(bg, op); err != nil {
		m.fail("truncate: %v", err)
	}
	m.file.Truncated(m.eventContext(m), op, 0)
	m.report.Truncations++
	clear(m.slots[slot:])
	m.compareSlots()
	for _, w := range m.rivalWrites {
		w.markCrossed(m)
	}
}

func (m *mount) stat() meta.Inode {
	v := m.newestView()
	defer v.Close()
	st, _ := v.Stat(m.ino)
	return st
}

// markCrossed notes that a mount has changed the slot of w, or truncated the file.
func (w *rivalWrite) markCrossed(by *mount) {
	if by != w.writer {
		w.crossed = true
		w.overtaken = w.overtaken || w.late
	}
}

// markEnded notes that a write has landed or is in a copy. So have the earlier writes of its mount to that slot.
func (s *sim) markEnded(last *rivalWrite) {
	for _, w := range s.rivalWrites[:last.number] {
		w.ended = w.ended || (w.writer == last.writer && w.slot == last.slot)
	}
}

// writesIn returns the writes that land with op.
func (s *sim) writesIn(op meta.Commit) (writes []*rivalWrite) {
	for _, e := range op.Extents {
		for data := range slices.Chunk(s.disk.bytesOf(e), int(s.slotBytes())) {
			if n := binary.BigEndian.Uint32(data); n > 0 && !s.rivalWrites[n-1].ended {
				writes = append(writes, s.rivalWrites[n-1])
			}
		}
	}
	return writes
}

// excuseIfStarved allows op to pass over newer writes if its flush has had many tries, and none of its writes is late.
func (s *sim) excuseIfStarved(flush *runningFlush, op meta.Commit) {
	writes := s.writesIn(op)
	if flush.tries >= starvedAfter && len(writes) > 0 && !slices.ContainsFunc(writes, (*rivalWrite).isLate) {
		s.starved = append(s.starved, &op.Extents[0])
	}
}

// checkRivals enters the writes that have landed with op in the model, and expects that none of them was overtaken.
func (s *sim) checkRivals(op meta.Commit) {
	for _, landed := range s.writesIn(op) {
		s.markEnded(landed)
		s.slots[landed.slot] = landed.number
		if landed.overtaken && !slices.Contains(s.starved, &op.Extents[0]) {
			s.fail("late write %d replaces newer bytes", landed.number)
		}
		for _, w := range s.rivalWrites {
			if w.slot == landed.slot {
				w.markCrossed(landed.writer)
			}
		}
	}
	s.compareSlots()
}

// compareSlots expects that the newest state of the log agrees with sim.slots.
func (s *sim) compareSlots() {
	m := s.mounts[0]
	v := m.newestView()
	defer v.Close()
	st, _ := v.Stat(s.ino)

	data := m.committedBytes(m.region, v, st.Size)
	for slot, want := range s.slots {
		if got := binary.BigEndian.Uint32(data[int64(slot)*s.slotBytes():]); got != want {
			s.fail("slot %d has write %d, want %d", slot, got, want)
		}
	}
}

// settleRivals expects that every write has ended.
func (s *sim) settleRivals() {
	for _, w := range s.rivalWrites {
		if !w.ended {
			s.fail("write %d has reached neither the file nor a copy", w.number)
		}
	}
}
