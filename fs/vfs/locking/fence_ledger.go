package locking

import (
	"time"

	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
)

// writeToLedger writes a new fence into the ledger.
func (x *lostLockFence) writeToLedger(l *ledger.Ledger) {
	x.notes = map[fenceLedgerFactKey]fenceLedgerFact{{notedCandidate,
		uint64(x.dir)}: {record: l.Add(ledger.RecordContent{Kind: ledger.FenceNote,
		Flags: notedCandidate, ID: uint64(x.handle), PID: x.opener, Ino: uint64(x.dir), Count: uint64(x.requestedAt)})}}
	x.record = l.Add(ledger.RecordContent{Kind: ledger.Fence, ID: uint64(x.handle), PID: x.locker, Ino: uint64(x.ino),
		Count: x.since.index, End: uint64(x.since.time)})
}

func (set *fenceSet) setFact(f *lostLockFence, kind ledger.RecordFlags, id, value uint64) {
	set.mu.Lock()
	defer set.mu.Unlock()
	note, found := f.notes[fenceLedgerFactKey{kind, id}]
	if !found {
		if f.notes == nil || len(f.notes) >= notesMax {
			return
		}
		note.record = set.mount.Ledger.Add(ledger.RecordContent{Kind: ledger.FenceNote, Flags: kind,
			ID:  uint64(f.handle),
			Ino: id})
	}

	note.record.SetCount(value)
	f.notes[fenceLedgerFactKey{kind, id}] = fenceLedgerFact{value, note.record}
}

func (set *fenceSet) lookupFact(f *lostLockFence, kind ledger.RecordFlags, id uint64) (value uint64, found bool) {
	set.mu.Lock()
	defer set.mu.Unlock()
	note, found := f.notes[fenceLedgerFactKey{kind, id}]
	return note.value, found
}

// forgetChanged is called when a process that f does not cover changes inodes.
func (set *fenceSet) forgetChanged(f *lostLockFence, inos []meta.Ino) {
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, ino := range inos {
		key := fenceLedgerFactKey{notedChanged, uint64(ino)}
		set.mount.Ledger.Remove(f.notes[key].record)
		delete(f.notes, key)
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

		byHandle[e.ID] = &lostLockFence{handle: Handle(e.ID), ino: meta.Ino(e.Ino), locker: e.PID, record: r,
			since: logIndexAndTime{e.Count, meta.Time(e.End)}, notes: map[fenceLedgerFactKey]fenceLedgerFact{}}
		set.raised = append(set.raised, byHandle[e.ID])
		set.armed.Store(true)
	}

	for r, e := range l.All(ledger.FenceNote) {
		f := byHandle[e.ID]
		if f == nil {
			l.Remove(r)
			continue
		}
		f.notes[fenceLedgerFactKey{e.Flags, e.Ino}] = fenceLedgerFact{e.Count, r}
		if e.Flags == notedCandidate {
			f.fenceCandidate = fenceCandidate{meta.Ino(e.Ino), e.PID, time.Duration(e.Count)}
		}
	}
}

// adoptFences hangs the fences of an ended mount on orphans, because their processes may go on by path.
func adoptFences(ended, next *ledger.Ledger) {
	const first = firstOrphan + 1<<32 // above the orphans that have locks
	fences := map[uint64]ledger.RecordContent{}
	for _, e := range ended.All(ledger.Fence) {
		old := e.ID
		e.ID = first + uint64(len(fences))
		fences[old] = e
		next.Add(e)
	}

	for _, e := range ended.All(ledger.FenceNote) {
		adopted, found := fences[e.ID]
		if !found {
			continue
		}
		e.ID = adopted.ID
		next.Add(e)
		if e.Flags == notedCandidate {
			next.Add(ledger.RecordContent{Kind: ledger.Orphan, ID: adopted.ID, Ino: adopted.Ino, PID: adopted.PID,
				Count: uint64(e.PID)})
		}
	}
}
