package delegate

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/wire"
)

// The flush of a closed file may be delayed, so its commit would reach the log after names that were created later. If
// this machine were lost in between, the log would have these names but not the file's bytes. So the close reserves a
// slot in the queue for the commit. The sender pauses at the slot until the commit fills it, or slotTimeout has passed.

// slotTimeout is how long an empty slot holds up later ops. It is shorter than queueAgeMax, so that a slot alone never
// blocks new ops. It is longer than a full backlog of delayed flushes takes: slots that expire one by one would each
// cost a batch.
const slotTimeout = queueAgeMax * 7 / 8

// queuedCommitPlaceholders are the empty slots in the queue. Manager.mu guards them.
type queuedCommitPlaceholders struct {
	byFile      map[meta.Ino]uint64 // the slot of a file's next commit: the number of its op
	flushWanted chan struct{}       // capacity 1: the sender has stopped at a slot, and a caller waits for later ops
}

// placeholderOp is the op in an empty slot. It changes nothing, and remains if no commit comes.
func placeholderOp() meta.Op { return meta.SetAccessTimes{} }

// ReserveSlot reserves a slot in the queue for the next commit of ino, before all later ops. FreeSlot must follow when
// the flush has ended, whether it succeeded or not. The result is 0 if there is no new slot.
func (m *Manager) ReserveSlot(ino meta.Ino) (slot uint64) {
	m.lock()
	defer m.mu.Unlock()
	if !m.isDelegatedLocked(ino) || m.slots.byFile[ino] != 0 {
		return 0
	}

	q := queuedOp{
		number:           m.lastOp + 1,
		op:               placeholderOp(),
		opWithConditions: placeholderOp(),
		placeholderFor:   ino,
		queuedAt:         m.opts.Now(),
	}
	if m.appendToJournal(&q) != nil {
		return 0
	}

	m.queuedOpBytes += q.bytes
	m.lastOp = q.number
	m.slots.byFile[ino] = q.number
	m.appendToQueue(q)
	return q.number
}

// FreeSlot reports that the flush for which a slot was reserved has ended. If the slot is still empty, the sender no
// longer waits for it.
func (m *Manager) FreeSlot(ino meta.Ino, slot uint64) {
	m.lock()
	defer m.mu.Unlock()
	if slot != 0 && m.slots.byFile[ino] == slot {
		m.freeSlots(ino)
	}
}

// SlotPrecedesNames implements vfs.Delegations.
func (m *Manager) SlotPrecedesNames(ino meta.Ino) bool {
	m.lock()
	defer m.mu.Unlock()
	return m.slots.byFile[ino] != 0 && m.slots.byFile[ino] < m.lastNameOp
}

// freeSlots gives up the slots of files that have one. The caller holds mu.
func (m *Manager) freeSlots(inos ...meta.Ino) {
	for _, ino := range inos {
		if m.slots.byFile[ino] != 0 {
			delete(m.slots.byFile, ino)
			clock.Wake(m.opsQueued)
		}
	}
}

// commutesWithCommit reports whether a commit of the same file has the same effect before op as after it.
func commutesWithCommit(op meta.Op) bool { return meta.TraitsOf(op).Effect.ChangesNames() }

// numberOf returns the number that op gets. A commit whose file has a slot gets the slot's number, and fills is true.
// The caller holds mu.
func (m *Manager) numberOf(op meta.Op) (n uint64, fills bool) {
	if c, ok := op.(meta.Commit); ok && m.slots.byFile[c.Ino] != 0 {
		return m.slots.byFile[c.Ino], true
	}
	return m.lastOp + 1, false
}

// fillSlot puts the commit of a file into its slot. The caller holds mu.
func (m *Manager) fillSlot(ino meta.Ino, q queuedOp) {
	i, _ := slices.BinarySearchFunc(m.queue, q.number, func(q queuedOp, n uint64) int {
		return cmp.Compare(q.number, n)
	})
	slot := m.queue[i]
	q.queuedAt = slot.queuedAt
	q.bytes += slot.bytes
	q.replacedTicket = slot.ticket
	m.queue[i] = q
	delete(m.slots.byFile, ino)
	clock.Wake(m.opsQueued)
}

// waitsForCommit reports whether the sender must wait for the commit in q. The caller holds mu.
func (m *Manager) waitsForCommit(q queuedOp) bool {
	return q.placeholderFor != 0 && m.slots.byFile[q.placeholderFor] == q.number &&
		m.isDelegatedLocked(q.placeholderFor) &&
		m.opts.Now().Sub(q.queuedAt) < slotTimeout
}

// scheduleSlotRecheck is called when the sender has stopped at an empty slot. It makes the sender check the slot again
// soon. If callerBlocked is true, a caller waits for ops behind the slot, and scheduleSlotRecheck also starts the
// delayed flushes.
func (m *Manager) scheduleSlotRecheck(callerBlocked bool) {
	if callerBlocked {
		clock.Wake(m.slots.flushWanted)
	}
	time.AfterFunc(slotTimeout/8, func() { clock.Wake(m.opsQueued) })
}

// flushClosedLoop asks for the flush of closed files when somebody waits for it, until ctx ends.
func (m *Manager) flushClosedLoop(ctx context.Context) {
	for {
		select {
		case <-m.slots.flushWanted:
			if m.opts.FlushClosed != nil {
				m.opts.FlushClosed()
			}
		case <-ctx.Done():
			return
		}
	}
}

// mergeSlots replaces each op in a journal by a later one with the same number, such as a placeholder by its commit.
func mergeSlots(records []journal.Record) []journal.Record {
	indexOf := map[uint64]int{}
	merged := make([]journal.Record, 0, len(records))
	for _, rec := range records {
		if rec.Kind == KindOp {
			n := wire.NewReader(rec.Body).Uint()
			if slot, filled := indexOf[n]; filled {
				merged[slot] = rec
				continue
			}
			indexOf[n] = len(merged)
		}
		merged = append(merged, rec)
	}
	return merged
}
