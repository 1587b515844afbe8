package locking

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"dfs/fs/ledger"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/procstat"
)

// A new daemon recovers the locks of the last one from two sources. The ledger has the locks on which programs count.
// The op that opens the new session gives it the locks that the log has (state.OpenSession). Recover compares the two.
// The log may have more, because of calls that the crash has ended; these locks are given up. If it has fewer, the
// mount must end.

// lockRecovery has the locks of the last daemon.
type lockRecovery struct {
	orphanEndMu clock.Mutex // held while orphans are given up

	mu              sync.Mutex
	inheritedOwners map[holderKey]*ownerState // until Recover
	orphans         map[Handle]ledger.RecordContent
}

// readLedger loads the orphans, locks and fences of the last daemon. The locks wait in recovery until Recover.
func (m *Manager) readLedger() {
	m.recovery.orphans = map[Handle]ledger.RecordContent{}
	for _, e := range m.mount.Ledger.All(ledger.Orphan) {
		m.recovery.orphans[Handle(e.ID)] = e
	}
	m.recovery.inheritedOwners = m.recordedOwners()
	m.fences.restoreFromLedger(m.mount.Ledger)
}

// Resume gives up the locks of the last daemon on which no program counts. Call it before the mount is served.
func (m *Manager) Resume(ctx context.Context) error {
	m.endOrphans(isAbandoned)
	// The shared locks of an ended mount must be gone. SQLite would take them as proof that its index is valid.
	for m.sendUnlocks(ctx) != nil {
		if !clock.Sleep(ctx, statePollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// Flags of ledger.Lock and ledger.Locker.
const (
	flagWholeFile ledger.RecordFlags = 1 << iota
	flagExclusive
)

// recordOwner brings the ledger and lockedDirs up to date with the locks of an owner. A crash in between leaves both
// the old and the new locks. The caller holds mu.
func (reg *lockRegistry) recordOwner(ino meta.Ino, owner *ownerState) {
	reg.lockedDirs.setLocked(ino, reg.anyOwnerHoldsLocked(ino, isExclusive))
	if reg.ledger == nil {
		return
	}

	held := owner.table.Held
	old := owner.records
	if owner.converting {
		held = nil
	}

	owner.records = make(map[lock.Lock]*ledger.Record, len(held))
	for _, l := range held {
		r, found := old[l]
		delete(old, l)
		if !found {
			r = reg.ledger.Add(ledger.RecordContent{
				Kind:  ledger.Lock,
				Flags: flagWholeFile.If(l.Whole) | flagExclusive.If(l.Write),
				PID:   l.PID,
				Ino:   uint64(ino),
				ID:    l.Owner.ID,
				Count: l.From,
				End:   l.End,
			})
		}
		owner.records[l] = r
	}

	// Old records go only after the new ones are written, so the ledger never has fewer locks than the program.
	for _, r := range old {
		reg.ledger.Remove(r)
	}
}

// unrecordOwner removes an owner from the ledger.
func (reg *lockRegistry) unrecordOwner(owner *ownerState) {
	for _, r := range owner.records {
		reg.ledger.Remove(r)
	}
	for _, r := range owner.handles {
		reg.ledger.Remove(r)
	}
}

// UnlockFailed makes a handle fail, because its program got an error for an unlock between two daemons. SQLite ignores
// that error. It would go on with a lock that blocks its checkpoints, or count on one that is gone.
func (m *Manager) UnlockFailed(id Handle) { m.buffers.FailHandles([]Handle{id}) }

// holderOf returns the holder in a record of ledger.Lock or ledger.Locker.
func holderOf(e ledger.RecordContent) holderKey {
	return holderKey{meta.Ino(e.Ino), ownerKey{e.ID, e.Has(flagWholeFile)}}
}

// recordedOwners returns the owners in the ledger that still have a lock and an open handle. It removes the records of
// all others.
func (m *Manager) recordedOwners() map[holderKey]*ownerState {
	owners := map[holderKey]*ownerState{}
	for r, e := range m.mount.Ledger.All(ledger.Locker) {
		if _, err := m.mount.OpenFile(Handle(e.Count)); err != nil {
			m.mount.Ledger.Remove(r)
			continue
		}
		if owners[holderOf(e)] == nil {
			owners[holderOf(e)] = &ownerState{
				inLog:               true,
				lockedWhileWritable: e.Count < firstOrphanHandle,
				handles:             map[Handle]*ledger.Record{},
				records:             map[lock.Lock]*ledger.Record{},
			}
		}
		owners[holderOf(e)].handles[Handle(e.Count)] = r
	}

	for r, e := range m.mount.Ledger.All(ledger.Lock) {
		l := lock.Lock{
			Owner: lock.Owner{ID: e.ID},
			PID:   e.PID,
			Whole: e.Has(flagWholeFile),
			Write: e.Has(flagExclusive),
			From:  e.Count,
			End:   e.End,
		}
		if owner := owners[holderOf(e)]; owner != nil {
			owner.recordGrant(l)
			owner.records[l] = r
		} else {
			m.mount.Ledger.Remove(r)
		}
	}

	for holder, owner := range owners {
		if !owner.holdsLocks {
			m.unrecordOwner(owner)
			delete(owners, holder)
		}
	}
	return owners
}

// NeedsRecovery reports whether programs count on locks that the last daemon has granted.
func (m *Manager) NeedsRecovery() bool {
	m.recovery.mu.Lock()
	defer m.recovery.mu.Unlock()
	return len(m.recovery.inheritedOwners) > 0
}

// Unrecoverable reports whether programs count on locks of the last daemon that are not among logged, the locks in the
// log. The mount must then end.
func (m *Manager) Unrecoverable(logged map[meta.Ino][]lock.Lock) bool {
	m.recovery.mu.Lock()
	defer m.recovery.mu.Unlock()
	for holder, owner := range m.recovery.inheritedOwners {
		if !owner.isOrphaned() && !coversLocks(owner.table.Held, logged[holder.ino], false) {
			return true
		}
	}
	return false
}

// Recover takes over the locks of the last daemon, and queues unlocks for those on which no program counts. Call it
// only if Unrecoverable is false. logged has the locks with which this daemon's first session has begun. The result
// reports whether orphans, the locks from an ended mount, are lost.
func (m *Manager) Recover(logged map[meta.Ino][]lock.Lock) (lost bool) {
	m.recovery.mu.Lock()
	defer m.recovery.mu.Unlock()
	owners := m.recovery.inheritedOwners
	m.recovery.inheritedOwners = nil

	for holder, owner := range owners {
		for id := range owner.handles {
			if open, err := m.mount.OpenFile(id); err == nil && slices.ContainsFunc(owner.table.Held, isExclusive) {
				m.fences.addCandidate(id, open)
			}
		}

		if !coversLocks(owner.table.Held, logged[holder.ino], true) {
			m.fences.addFences(holder.ino, owner, 0)
		}
		if owner.isOrphaned() && !coversLocks(owner.table.Held, logged[holder.ino], true) {
			lost = true
			m.unrecordOwner(owner)
			delete(owners, holder)
			continue
		}
		// The log has a shared lock where the program counts on an exclusive one. A call that has failed made it
		// shared; see withdrawRequest.
		if !coversLocks(owner.table.Held, logged[holder.ino], true) {
			m.buffers.FailHandles(slices.Collect(maps.Keys(owner.handles)))
		}

		m.adoptOwner(holder, owner)
		if slices.ContainsFunc(owner.table.Held, meta.MayBePresenceLock) {
			m.rememberDataFiles(holder.ino)
		}

		// The owner has lost bytes under the last daemon, so it gets the same treatment as in WritesLost.
		if m.anyBroken(m.handlesOf(holder.ino, holder.ownerKey)) {
			m.fenceHolders(holder.ino)
			if data, err := m.dataFilesOf(holder.ino); len(data) > 0 || err != nil {
				m.invalidMaps.Store(holder.ino, nil)
			}
		}
	}

	m.fences.confirm(m.fences.now())
	for ino, held := range logged {
		for _, l := range held {
			if l.Owner.ID == lock.Reservation {
				m.reservations.inheritReservation(reservationKey{ino, l.Whole}, owners, held)
				continue
			}

			var wanted []lock.Lock
			if owner := owners[holderKey{ino, ownerKey{l.Owner.ID, l.Whole}}]; owner != nil {
				wanted = owner.table.Held
			}
			for _, l := range subtractRanges(l, wanted) {
				m.queueUnlock(meta.Unlock{Ino: ino, Owner: l.Owner.ID, Whole: l.Whole, From: l.From, End: l.End})
			}
		}
	}
	return lost
}

// subtractRanges returns the parts of l that lie in none of the ranges of others.
func subtractRanges(l lock.Lock, others []lock.Lock) []lock.Lock {
	t := lock.Table{Held: []lock.Lock{l}}
	for _, o := range others {
		t.Release(l.Owner, l.Whole, o.From, o.End)
	}
	return t.Held
}

// coversLocks reports whether a session's logged locks include all wanted ones. A reservation counts for every owner.
// Unless exact is set, a shared lock counts for an exclusive one.
func coversLocks(wanted, logged []lock.Lock, exact bool) bool {
	return !slices.ContainsFunc(wanted, func(w lock.Lock) bool {
		return len(subtractRanges(w, slices.DeleteFunc(slices.Clone(logged), func(l lock.Lock) bool {
			foreign := l.Owner.ID != w.Owner.ID && l.Owner.ID != lock.Reservation
			return foreign || l.Whole != w.Whole || (exact && w.Write && !l.Write)
		}))) > 0
	})
}

// adoptOwner enters an owner of the last daemon in the registry.
func (reg *lockRegistry) adoptOwner(h holderKey, owner *ownerState) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.ownersByFile[h.ino] == nil {
		reg.ownersByFile[h.ino] = map[ownerKey]*ownerState{}
	}
	reg.ownersByFile[h.ino][h.ownerKey] = owner
	if !h.whole {
		reg.rangeLocked[h.ino] = struct{}{}
	}
	reg.recordOwner(h.ino, owner)
}

// inheritReservation restores a reservation that the log has, with the inherited locks that were granted under it. It
// grants no further lock, and Tick hands it over. logged has this mount's locks on the file in the log.
func (r *reservationTable) inheritReservation(k reservationKey, owners map[holderKey]*ownerState, logged []lock.Lock) {
	reservation := &fileReservation{session: r.mount.Session(), kind: delegated, handoverPending: true}
	reservation.unflushedSection = unknownSection()

	// Unknown processes may have left dirty pages under it, unless its handover had already put locks into the log.
	isHandedOver := func(l lock.Lock) bool { return l.Whole == k.whole && l.Owner.ID != lock.Reservation }
	if !slices.ContainsFunc(logged, isHandedOver) {
		reservation.unwrittenPages = unknownSection()
	}

	for holder, owner := range owners {
		if holder.ino == k.ino && holder.whole == k.whole {
			for _, l := range owner.table.Held {
				// A conflict means that the ledger lacks a call which has made another owner's lock shared.
				if ok, _ := reservation.TryLock(l); !ok {
					r.manager.buffers.FailHandles(slices.Collect(maps.Keys(owner.handles)))
				}
			}
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.byKey[k] = reservation
}

// CheckHandover returns the reason why the next daemon could not inherit the locks of this mount's programs, or nil.
func (m *Manager) CheckHandover() error {
	const op = "file locks"
	registry := &m.lockRegistry
	lockCount := 0
	registry.mu.Lock()
	for _, owners := range registry.ownersByFile {
		for _, owner := range owners {
			lockCount += len(owner.table.Held)
		}
	}
	registry.mu.Unlock()

	switch {
	case lockCount == 0:
		return nil
	case lockCount > meta.InheritedLocksMax:
		return fault.New(op, fault.Unsupported, "programs have %d, and can keep %d", lockCount, meta.InheritedLocksMax)
	case registry.unconfirmed.Load() != nil || m.mount.CutOff() != nil:
		return fault.New(op, fault.CutOff,
			"programs cannot keep them while this peer is disconnected, so first close %s",
			m.lockingPrograms())
	}
	return nil
}

// lockingPrograms returns the names of some programs that hold locks, for an error message.
func (m *Manager) lockingPrograms() string {
	const namesMax = 8
	lockers := map[uint32][]Handle{}
	m.mu.Lock()
	for _, owners := range m.ownersByFile {
		for _, owner := range owners {
			if len(owner.table.Held) > 0 {
				lockers[owner.table.Held[0].PID] = slices.Collect(maps.Keys(owner.handles))
			}
		}
	}
	m.mu.Unlock()

	var names []string
	for locker, handles := range lockers {
		p := procstat.Describe(locker)
		for _, id := range handles {
			if h, err := m.mount.OpenFile(id); err == nil && p.ID == 0 { // flock(1) ends, and its shell keeps the lock
				p = procstat.Describe(h.Opener)
			}
		}
		if p.ID != 0 {
			names = append(names, fmt.Sprintf("%q (process %d)", p.Name, p.ID))
		}
	}

	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > namesMax {
		names = append(names[:namesMax], "and others")
	}
	return cmp.Or(strings.Join(names, ", "), "the programs that use the drive")
}

// Waiters returns the number of requests that are queued for a lock.
func (m *Manager) Waiters() int { return int(m.waiters.Load()) }

// StopGranting keeps all requests waiting from now on, even if the log grants them, because the kernel may keep old
// pages. The next daemon gives such locks up.
func (m *Manager) StopGranting() { m.grantsStopped.Store(true) }

// anyBroken reports whether one of the handles is open and has lost bytes.
func (m *Manager) anyBroken(ids []Handle) bool {
	return slices.ContainsFunc(ids, func(id Handle) bool {
		h, err := m.mount.OpenFile(id)
		return err == nil && h.Health.Broken()
	})
}
