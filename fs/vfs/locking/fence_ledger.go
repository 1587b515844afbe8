package locking

import (
	"time"

	"dfs/fs/ledger"
	"dfs/fs/meta"
)

// writeToLedger records a new fence and its candidate in the ledger, for the next daemon.
func (f *lostLockFence) writeToLedger(l *ledger.Ledger) {
	note := l.Add(ledger.RecordContent{
		Kind:  ledger.FenceNote,
		Flags: factCandidate,
		ID:    uint64(f.handle),
		PID:   f.openerPID,
		Ino:   uint64(f.lockedDir),
		Count: uint64(f.requestedAt),
	})
	key := factKey{factCandidate, uint64(f.lockedDir)}
	f.facts = map[factKey]fenceFact{key: {record: note}}

	f.record = l.Add(ledger.RecordContent{
		Kind:  ledger.Fence,
		ID:    uint64(f.handle),
		PID:   f.lockerPID,
		Ino:   uint64(f.ino),
		Count: f.lockHeldUntil.index,
		End:   uint64(f.lockHeldUntil.time),
	})
}

// setFact stores a fact of f in memory and in the ledger. A new fact is dropped if f has ended or has factsMax facts.
func (set *fenceSet) setFact(f *lostLockFence, kind ledger.RecordFlags, id, value uint64) {
	set.mu.Lock()
	defer set.mu.Unlock()
	fact, found := f.facts[factKey{kind, id}]
	if !found {
		if f.facts == nil || len(f.facts) >= factsMax {
			return
		}
		fact.record = set.mount.Ledger.Add(ledger.RecordContent{
			Kind:  ledger.FenceNote,
			Flags: kind,
			ID:    uint64(f.handle),
			Ino:   id,
		})
	}

	fact.record.SetCount(value)
	f.facts[factKey{kind, id}] = fenceFact{value, fact.record}
}

// lookupFact returns the value of a fact of f.
func (set *fenceSet) lookupFact(f *lostLockFence, kind ledger.RecordFlags, id uint64) (value uint64, found bool) {
	set.mu.Lock()
	defer set.mu.Unlock()
	fact, found := f.facts[factKey{kind, id}]
	return fact.value, found
}

// forgetChanged removes the facts that covered processes have changed inos last. Call it when a process that f does not
// cover changes them.
func (set *fenceSet) forgetChanged(f *lostLockFence, inos []meta.Ino) {
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, ino := range inos {
		key := factKey{factChanged, uint64(ino)}
		set.mount.Ledger.Remove(f.facts[key].record)
		delete(f.facts, key)
	}
}

// restoreFromLedger restores the fences of the inherited handles.
func (set *fenceSet) restoreFromLedger(l *ledger.Ledger) {
	byHandle := map[uint64]*lostLockFence{}
	for r, e := range l.All(ledger.Fence) {
		if _, err := set.mount.OpenFile(Handle(e.ID)); err != nil {
			l.Remove(r)
			continue
		}

		byHandle[e.ID] = &lostLockFence{
			handle:        Handle(e.ID),
			ino:           meta.Ino(e.Ino),
			lockerPID:     e.PID,
			record:        r,
			lockHeldUntil: timedLogIndex{e.Count, meta.Time(e.End)},
			facts:         map[factKey]fenceFact{},
		}
		set.activeFences = append(set.activeFences, byHandle[e.ID])
		set.inUse.Store(true)
	}

	for r, e := range l.All(ledger.FenceNote) {
		f := byHandle[e.ID]
		if f == nil {
			l.Remove(r)
			continue
		}
		f.facts[factKey{e.Flags, e.Ino}] = fenceFact{e.Count, r}
		if e.Flags == factCandidate {
			f.fenceCandidate = fenceCandidate{meta.Ino(e.Ino), e.PID, time.Duration(e.Count)}
		}
	}
}

// adoptFences copies the fences of an ended mount into the new ledger, each with an orphaned handle as its owner. The
// fenced processes have lost their open files, but can still reach the directories by their paths.
func adoptFences(oldLedger, newLedger *ledger.Ledger) {
	const firstID = firstOrphanHandle + 1<<32 // above the orphans that have locks
	fences := map[uint64]ledger.RecordContent{}
	for _, e := range oldLedger.All(ledger.Fence) {
		old := e.ID
		e.ID = firstID + uint64(len(fences))
		fences[old] = e
		newLedger.Add(e)
	}

	for _, e := range oldLedger.All(ledger.FenceNote) {
		adopted, found := fences[e.ID]
		if !found {
			continue
		}
		e.ID = adopted.ID
		newLedger.Add(e)
		if e.Flags == factCandidate {
			newLedger.Add(ledger.RecordContent{
				Kind:  ledger.Orphan,
				ID:    adopted.ID,
				Ino:   adopted.Ino,
				PID:   adopted.PID,
				Count: uint64(e.PID),
			})
		}
	}
}
