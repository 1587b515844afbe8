package locking

import (
	"maps"
	"slices"

	"dfs/fs/ledger"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/procstat"
)

// A mount ends if a crash has lost something that a program saw succeed. Its programs live on, and may reach the next
// mount by path. So that mount takes over their exclusive locks.
//
// Such a lock is an orphan. It belongs to a handle that no kernel knows, and which is released when the lock's process
// ends. Until then it is inherited, reclaimed and evicted like any other lock. In its ledger.Orphan record, PID is the
// process that has locked, and Count the one that has opened the file, or 0.

// firstOrphanHandle is the lowest number of an orphan's handle. The kernel's handles stay below it.
const firstOrphanHandle = 1 << 63

// AdoptOrphans enters into the ledger of a new mount the exclusive locks and fences that outlive an ended one.
func AdoptOrphans(oldLedger, newLedger *ledger.Ledger) {
	adoptFences(oldLedger, newLedger)
	openers := lockOpeners(oldLedger)
	adopted := map[holderKey]bool{}
	for _, e := range oldLedger.All(ledger.Lock) {
		opener, open := openers[holderOf(e)]
		if !open || !e.Has(flagExclusive) {
			continue
		}
		newLedger.Add(e)
		if adopted[holderOf(e)] {
			continue
		}

		id := firstOrphanHandle + uint64(len(adopted))
		flags := e.Flags & flagWholeFile
		adopted[holderOf(e)] = true
		newLedger.Add(ledger.RecordContent{Kind: ledger.Locker, Flags: flags, Ino: e.Ino, ID: e.ID, Count: id})
		orphan := newLedger.Add(ledger.RecordContent{Kind: ledger.Orphan, Flags: flags, Ino: e.Ino, ID: id, PID: e.PID})
		if e.Has(flagWholeFile) { // in `exec 9>file; flock 9`, the lock belongs to the shell
			orphan.SetCount(uint64(procstat.Describe(opener).ID))
		}
	}
}

// lockOpeners returns the holders of locks whose file is still open, each with the thread that has opened it.
func lockOpeners(l *ledger.Ledger) map[holderKey]uint32 {
	threads := map[uint64]uint32{}
	openers := map[holderKey]uint32{}
	for _, e := range l.All(ledger.Handle) {
		threads[e.ID] = e.PID
	}
	for _, e := range l.All(ledger.Orphan) {
		threads[e.ID] = uint32(e.Count)
	}

	for _, e := range l.All(ledger.Closed) {
		if e.Flags == 0 { // a RELEASE
			delete(threads, e.ID)
		}
	}

	for _, e := range l.All(ledger.Locker) {
		if thread, open := threads[e.Count]; open {
			openers[holderOf(e)] = thread
		}
	}
	return openers
}

// isAbandoned reports whether the processes of an orphan have ended. A process outside the daemon's namespace has the
// number 0, and is never known to have ended.
func isAbandoned(orphan ledger.RecordContent) bool {
	return orphan.PID != 0 && procstat.HasEnded(orphan.PID) &&
		(orphan.Count == 0 || procstat.HasEnded(uint32(orphan.Count)))
}

// endOrphansFor ends the orphans that must not block a request for l. The range locks of one process never conflict, so
// a program that opens its database again gets rid of its old ones. The number 0 may stand for any process.
func (m *Manager) endOrphansFor(ino meta.Ino, l lock.Lock) {
	m.endOrphans(func(e ledger.RecordContent) bool {
		sameProcess := l.PID != 0 && e.PID == l.PID
		return meta.Ino(e.Ino) == ino && ((sameProcess && !l.Whole && !e.Has(flagWholeFile)) || isAbandoned(e))
	})
}

// endOrphans closes the handles of the selected orphans, and returns when their locks are given up.
func (m *Manager) endOrphans(selected func(ledger.RecordContent) bool) {
	if len(m.recovery.liveOrphans()) == 0 {
		return
	}

	m.recovery.orphanEndMu.Lock() // a second caller must not return before the locks are free
	defer m.recovery.orphanEndMu.Unlock()
	for _, e := range m.recovery.liveOrphans() {
		if selected(e) {
			m.buffers.CloseOrphan(Handle(e.ID))
			m.recovery.mu.Lock()
			delete(m.recovery.orphans, Handle(e.ID))
			m.recovery.mu.Unlock()
		}
	}
}

// liveOrphans returns the orphans, but none before Recover.
func (r *lockRecovery) liveOrphans() []ledger.RecordContent {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inheritedOwners != nil || len(r.orphans) == 0 {
		return nil
	}
	return slices.Collect(maps.Values(r.orphans))
}

// isOrphaned reports whether the owner's locks are orphans, from an ended mount.
func (owner *ownerState) isOrphaned() bool {
	for id := range owner.handles {
		if id >= firstOrphanHandle {
			return true
		}
	}
	return false
}
