package locking

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A program may lock one file to protect others. So before another mount can get the range of an exclusive lock, this
// mount tries once to log the changes that were made in its critical section: while the lock was held. Under a
// reservation, the flush waits until the reservation ends, unless that is an earned one. The mount cannot know which
// files a lock protects, so a failed flush drops nothing, and the lock ends all the same.

// holdersMax limits CriticalSection.Holders.
const holdersMax = 64

// CriticalSection is the time since an owner has got an exclusive lock. The zero value is none.
type CriticalSection struct {
	Since   uint64   // MountDependencies.ChangeMark at its beginning; 0 if it began under an earlier daemon
	Holders []uint32 // the processes that have opened, locked or unlocked the file; 0 stands for unknown ones
}

// unknownSection covers all changes of all programs.
func unknownSection() CriticalSection { return CriticalSection{Holders: []uint32{0}} }

func (s *CriticalSection) isZero() bool { return len(s.Holders) == 0 }

// addHolder adds a process. A full list gets the member 0 instead.
func (s *CriticalSection) addHolder(process uint32) {
	switch {
	case slices.Contains(s.Holders, process):
	case len(s.Holders) == holdersMax:
		s.Holders[0] = 0
	default:
		s.Holders = append(s.Holders, process)
	}
}

// include extends s to cover other, too.
func (s *CriticalSection) include(other CriticalSection) {
	if s.isZero() || other.Since < s.Since {
		s.Since = other.Since
	}
	for _, process := range other.Holders {
		s.addHolder(process)
	}
}

// sectionOf returns the section of an owner that has an exclusive lock in [from, end), and otherwise the zero value.
func (m *Manager) sectionOf(ino meta.Ino, key ownerKey, from, end uint64) (s CriticalSection) {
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

	s = CriticalSection{Since: owner.exclusiveSince, Holders: []uint32{owner.table.Held[i].PID}}
	for id := range owner.handles {
		if opener := m.fences.candidateOf(id).openerPID; opener != 0 {
			s.addHolder(opener)
		}
	}
	return s
}

// leaveSection flushes the changes that an exclusive lock of owner in [from, end) may protect, or leaves that to
// the end of a reservation. Call it before the owner gives up these locks, or makes them shared. It fails only if ctx
// ends.
func (m *Manager) leaveSection(ctx context.Context, ino meta.Ino, owner ownerKey, from, end uint64) error {
	section := m.sectionOf(ino, owner, from, end)
	if section.isZero() {
		return nil
	}

	section.addHolder(m.mount.Process(ctx, section.Holders[0]))
	// Under a reservation no other mount can get the lock, so the flush can wait until the reservation ends.
	postponed := false
	mayPostpone := !m.coordinatesTree(ino)
	m.reservations.updateIfGranting(reservationKey{ino, owner.whole}, func(reservation *fileReservation) {
		if postponed = mayPostpone && reservation.postponesFlushes(); postponed {
			reservation.unflushedSection.include(section)
		}
	})
	if postponed {
		return nil
	}
	return m.buffers.FlushSection(ctx, ino, section)
}

// coordinatesTree reports whether other machines may rely on the locks of ino to take turns in a write-back tree. If
// its flush were postponed, a disconnection after the unlock would leave the next holder a mix of old and new files. No
// other machine knows a new directory, or can use the map of an open database.
func (m *Manager) coordinatesTree(ino meta.Ino) bool {
	return m.mount.HasWriteBackByRule(ino) && !m.isDatabaseMap(ino)
}

// flushReserved starts the flushes that a reservation has postponed, and waits for them. Call it before each try of a
// handover; all tries wait for the same flushes. It fails if ctx ends, or while the mount is cut off. A try that an
// outage has cut short does not count.
func (m *Manager) flushReserved(ctx context.Context, ino meta.Ino, reservation *fileReservation) error {
	if err := m.writeBackPostponed(ctx, ino, reservation); err != nil {
		return err
	}

	r := &m.reservations
	r.mu.Lock()
	if m.unconfirmed.Load() != nil { // commits wait until the locks are reclaimed, which needs this handover
		r.oweFlushLocked(ino, reservation)
	}
	section := reservation.unflushedSection
	r.mu.Unlock()
	if section.isZero() {
		return nil
	}

	if reservation.flushDone == nil {
		reservation.flushDone = m.startSectionFlush(ino, section)
	}
	select {
	case err := <-reservation.flushDone:
		r.mu.Lock()
		defer r.mu.Unlock()
		reservation.flushDone = nil
		if err == nil {
			reservation.unflushedSection = CriticalSection{}
		}
		return err
	case <-ctx.Done():
		return fault.WrapKind("wait for a flush", fault.KindOfContext(ctx), ctx.Err())
	}
}

// startSectionFlush calls FlushSection in the background. The channel gets an error if the mount was cut off.
func (m *Manager) startSectionFlush(ino meta.Ino, section CriticalSection) <-chan error {
	done := make(chan error, 1)
	m.mount.Go(func() {
		wasCutOff := m.mount.CutOff()
		_ = m.buffers.FlushSection(m.mount.Background, ino, section) // a stop flushes all files itself
		done <- cmp.Or(wasCutOff, m.mount.CutOff())
	})
	return done
}

// oweFlushLocked takes over the postponed flushes of a reservation that must end without them. The caller holds mu.
func (r *reservationTable) oweFlushLocked(ino meta.Ino, reservation *fileReservation) {
	if !reservation.unflushedSection.isZero() {
		owed := r.owedFlushes[ino]
		owed.include(reservation.unflushedSection)
		r.owedFlushes[ino] = owed
		reservation.unflushedSection = CriticalSection{}
	}
}

// startOwedFlushes starts the flushes of oweFlushLocked, unless commits would have to wait.
func (m *Manager) startOwedFlushes() {
	if !m.Confirmed() || m.mount.CutOff() != nil {
		return
	}

	r := &m.reservations
	r.mu.Lock()
	owed := maps.Clone(r.owedFlushes)
	clear(r.owedFlushes)
	r.mu.Unlock()
	for ino, section := range owed {
		m.startSectionFlush(ino, section)
	}
}
