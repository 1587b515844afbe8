package locking

import (
	"context"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/procstat"
)

// A program may lock one file to protect others. So before another mount can get the range of an exclusive lock, this
// mount tries once to flush the files that were changed in its critical section: while the lock was held. Under a
// reservation, the flush waits until the reservation ends, unless that is an earned one. The mount cannot know which
// files a lock protects, so a failed flush drops nothing, and the lock ends all the same.

const (
	// BulkBytes is the size of a buffer beyond which a file is flushed only if a holder of the lock or a descendant may
	// have written it. So an unrelated large copy delays no unlock.
	BulkBytes    = 256 << 10
	processesMax = 64 // members of a processSet
)

// processSet is a small set of processes. The member 0 stands for unknown ones.
type processSet []uint32

// add adds a process. A full set gets the member 0 instead.
func (p *processSet) add(process uint32) {
	if slices.Contains(*p, process) {
		return
	}
	if len(*p) == processesMax {
		(*p)[0] = 0
		return
	}
	*p = append(*p, process)
}

// criticalSection is the time since an owner has got an exclusive lock. Sections are numbered in the order of their
// beginnings. The zero value is none.
type criticalSection struct {
	number  uint64     // see lockRegistry.lastSection; 0: it began under an earlier daemon
	holders processSet // the processes that have opened, locked or unlocked the file
}

func (s *criticalSection) isZero() bool { return len(s.holders) == 0 }

// include extends s to cover other, too.
func (s *criticalSection) include(other criticalSection) {
	if s.isZero() || other.number < s.number {
		s.number = other.number
	}
	for _, process := range other.holders {
		s.holders.add(process)
	}
}

func (s *criticalSection) heldBy(process uint32) bool { return slices.Contains(s.holders, process) }

// mayInvolve reports whether a process may be a holder or its descendant. It returns true if either is unknown.
func (s *criticalSection) mayInvolve(process uint32) bool {
	ancestry := procstat.Lineage(process)
	return s.heldBy(0) || len(ancestry) == 0 || slices.ContainsFunc(ancestry, s.heldBy)
}

// WriteStamp says when and by whom the unflushed changes of a file were made. The file's mutex guards it.
type WriteStamp struct {
	section   uint64 // lockRegistry.lastSection at the last change
	processes processSet
}

// Clone returns a copy that needs no mutex.
func (w *WriteStamp) Clone() WriteStamp {
	return WriteStamp{w.section, slices.Clone(w.processes)}
}

// Stamp records in w that a process is about to change a file. clean says that the file has no unflushed changes so
// far. Stamp takes no mutex, and the caller may hold the file's.
func (m *Manager) Stamp(w *WriteStamp, process uint32, clean bool) {
	if clean {
		w.processes = w.processes[:0]
	}
	w.section = m.lastSection.Load()
	w.processes.add(process)
}

// sectionOf returns the section of an owner that has an exclusive lock in [from, end), and otherwise the zero value.
func (m *Manager) sectionOf(ino meta.Ino, key ownerKey, from, end uint64) (s criticalSection) {
	m.mu.Lock()
	defer m.mu.Unlock()
	owner := m.ownersByFile[ino][key]
	if owner == nil {
		return s
	}
	i := slices.IndexFunc(owner.table.Held, func(l lock.Lock) bool { return l.Write && from < l.End && l.From < end })
	if i < 0 {
		return s
	}

	s = criticalSection{number: owner.section, holders: processSet{owner.table.Held[i].PID}}
	for id := range owner.handles {
		if opener := m.fences.candidateOf(id).openerPID; opener != 0 {
			s.holders.add(opener)
		}
	}
	return s
}

// leaveSection flushes the other files that an exclusive lock of owner in [from, end) may protect, or leaves that to
// the end of a reservation. Call it before the owner gives up these locks, or makes them shared. It fails only if ctx
// ends.
func (m *Manager) leaveSection(ctx context.Context, ino meta.Ino, owner ownerKey, from, end uint64) error {
	section := m.sectionOf(ino, owner, from, end)
	if section.isZero() {
		return nil
	}

	section.holders.add(m.mount.Process(ctx, section.holders[0]))
	// Under a reservation no other mount can get the lock, so the flush can wait until the reservation ends.
	postponed := false
	m.reservations.updateIfGranting(reservationKey{ino, owner.whole}, func(reservation *fileReservation) {
		if postponed = reservation.postponesFlushes(); postponed {
			reservation.unflushedSection.include(section)
		}
	})
	if postponed {
		return nil
	}
	if flushed := m.flushSection(ino, section); flushed != nil {
		return awaitSignal(ctx, flushed)
	}
	return nil
}

// flushReserved starts the flushes that a reservation has postponed, and waits for them. Call it before each try of a
// handover; all tries wait for the same flushes. It fails only if ctx ends.
func (m *Manager) flushReserved(ctx context.Context, ino meta.Ino, reservation *fileReservation) error {
	if m.unconfirmed.Load() != nil { // commits wait until the locks are reclaimed, which needs this handover
		return nil
	}
	if !reservation.unflushedSection.isZero() {
		reservation.flushDone = m.flushSection(ino, reservation.unflushedSection)
		reservation.unflushedSection = criticalSection{}
	}
	if reservation.flushDone == nil {
		return nil
	}
	return awaitSignal(ctx, reservation.flushDone)
}

// flushSection begins to publish the files that were changed in s, except for the locked one. The channel is closed
// when each has had its try. It is nil if there is nothing to wait for.
func (m *Manager) flushSection(lockedIno meta.Ino, s criticalSection) <-chan struct{} {
	if m.mount.CutOff() != nil {
		return nil
	}

	var changed []meta.Ino
	for _, file := range m.mount.DirtyFiles() {
		if file.Ino != lockedIno && m.isChangedIn(file, s) {
			changed = append(changed, file.Ino)
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return m.buffers.TryPublish(changed)
}

// isChangedIn reports whether a file has unpublished changes that the lock of s may protect. Files in new directories
// do not count, because another mount recalls them before it looks.
func (m *Manager) isChangedIn(file DirtyFile, s criticalSection) bool {
	if file.Stamp.section < s.number || m.mount.InNewDir(file.Ino) {
		return false
	}
	if file.Bytes <= BulkBytes {
		return true
	}

	writers := file.Stamp.processes
	return len(writers) == 0 || slices.ContainsFunc(writers, s.mayInvolve)
}
