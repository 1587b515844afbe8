package meta

import (
	"maps"
	"slices"

	"dfs/fs/lock"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The locks and the waiting requests of a file are stored as one value, its table. Further keys count them for each
// owner and for each session. With these, the end of a session and the search for a deadlock need not read all tables.

// deleteLocks removes the locks of a deleted inode.
func (a *opApplier) deleteLocks(ino Ino) error {
	if err := a.forgetLocker(ino); err != nil {
		return err
	}
	t, err := a.loadLockTable(ino)
	if err != nil || t.Empty() {
		return err
	}
	t.Table = lock.Table{}
	return t.save(nil)
}

// ownerLockCount is the number of locks and waiting requests of an owner in one table.
type ownerLockCount struct{ held, waits uint64 }

func (c *ownerLockCount) fields(f *wire.FieldCodec) { wire.Uints(f, &c.held, &c.waits) }
func (c ownerLockCount) encode() []byte             { return wire.AppendFields(nil, c.fields) }

func decodeOwnerCount(b []byte) (c ownerLockCount, err error) {
	err = wire.ReadFields(b, c.fields)
	return c, wrapCorrupt("locks of an owner", err)
}

// lockTable is the locks of an inode while an op changes them.
type lockTable struct {
	lock.Table
	applier      *opApplier
	ino          Ino
	countsBefore map[lock.Owner]ownerLockCount // when the table was loaded
	lenBefore    int                           // likewise
	storedBytes  int                           // size of the loaded value
	lastLocker   uint64                        // the session that has last got a lock in this op; 0: none
}

// loadLockTable returns the table of an inode, which is empty if it has no locks. Changes take effect with save.
func (a *opApplier) loadLockTable(ino Ino) (*lockTable, error) {
	b, ok, err := a.tx.Get(locksKey(ino))
	if err != nil {
		return nil, err
	}
	t := &lockTable{applier: a, ino: ino, storedBytes: len(b)}
	if ok {
		t.Table, err = lock.Decode(b)
		if err != nil {
			return nil, wrapCorrupt("locks", err)
		}
	}
	t.countsBefore = countByOwner(&t.Table)
	t.lenBefore = t.Len()
	return t, nil
}

func readLocks(r stateReader, ino Ino) (t lock.Table, err error) {
	b, ok, err := r.Get(locksKey(ino))
	if err == nil && ok {
		t, err = lock.Decode(b)
		err = wrapCorrupt("locks", err)
	}
	return t, err
}

func countByOwner(t *lock.Table) map[lock.Owner]ownerLockCount {
	m := map[lock.Owner]ownerLockCount{}
	for _, l := range t.Held {
		n := m[l.Owner]
		n.held++
		m[l.Owner] = n
	}
	for _, w := range t.Waits {
		n := m[w.Owner]
		n.waits++
		m[w.Owner] = n
	}
	return m
}

// save stores the table, and updates the counts of its owners and their sessions. It reports the woken requests in the
// Change. The error is fault.TooManyLocks if the table or the session has grown beyond its limit.
func (t *lockTable) save(woken []lock.Waiter) error {
	a := t.applier

	// A table that is over the limit may still shrink.
	if t.Len() > FileLocksMax && t.Len() > t.lenBefore {
		return fault.New("lock", fault.TooManyLocks, "%d of inode %d", t.Len(), t.ino)
	}

	a.change.Locked = append(a.change.Locked, t.ino)
	if t.Contested() {
		a.change.Contested = append(a.change.Contested, t.ino)
	}
	for _, w := range woken {
		a.change.Woken = append(a.change.Woken, GrantedLockWait{w.Owner.Session, w.ID})
		t.lastLocker = w.Owner.Session
	}
	if err := a.noteLocker(t.ino, t.lastLocker); err != nil {
		return err
	}

	// Only the owners whose counts have changed need a write.
	countsAfter := countByOwner(&t.Table)
	owners := maps.Clone(t.countsBefore)
	maps.Copy(owners, countsAfter)
	sessionDeltas := map[uint64]int64{}
	for o := range owners {
		before := t.countsBefore[o]
		current := countsAfter[o]
		if before == current {
			continue
		}
		sessionDeltas[o.Session] += int64(current.held+current.waits) - int64(before.held+before.waits)
		var err error
		if current == (ownerLockCount{}) {
			err = a.tx.Delete(ownerKey(o, t.ino))
		} else {
			err = a.tx.Set(ownerKey(o, t.ino), current.encode())
		}
		if err != nil {
			return err
		}
	}

	for session, n := range sessionDeltas {
		if err := a.adjustLockCount(session, n); err != nil {
			return err
		}
	}

	if t.Empty() {
		return a.tx.Delete(locksKey(t.ino))
	}
	return a.tx.Set(locksKey(t.ino), t.Append(nil))
}

// sessionLockCount returns the number of locks and waiting requests of a session.
func sessionLockCount(r stateReader, session uint64) (n uint64, err error) {
	_, err = readValue(r, sessionLocksKey(session), "count of locks", func(f *wire.FieldCodec) { wire.Uints(f, &n) })
	return n, err
}

// adjustLockCount adds delta to the sessionLockCount of a session.
func (a *opApplier) adjustLockCount(session uint64, delta int64) error {
	if delta == 0 {
		return nil
	}

	had, err := sessionLockCount(a.tx, session)
	if err != nil {
		return err
	}

	n := int64(had)
	n += delta

	// Only the proposer's own growth is refused, so an op never fails because of another session's count.
	if n > SessionLocksMax && delta > 0 && session == a.proposal.Session {
		return fault.New("lock", fault.TooManyLocks, "%d of session %x", n, session)
	}
	if n <= 0 {
		return a.tx.Delete(sessionLocksKey(session))
	}
	return a.tx.Set(sessionLocksKey(session), wire.AppendUint(nil, uint64(n)))
}

// Locks implements View.
func (v *StateView) Locks(ino Ino) (lock.Table, error) { return readLocks(v.r, ino) }

// Locked returns up to limit inodes after the given one that have locks or waiting requests, in order.
func (v *StateView) Locked(after Ino, limit int) ([]Ino, error) {
	return v.scanInos(keyPrefix('k'), locksKey(after+1), 2, limit)
}

// Lockers returns the sessions that have locks or wait for them.
func (v *StateView) Lockers() ([]uint64, error) {
	return v.sessionsUnder(keyPrefix('l'), sessionLocksKey)
}

// LocksOf returns the number of locks that a session has or waits for.
func (v *StateView) LocksOf(session uint64) (uint64, error) {
	return sessionLockCount(v.r, session)
}

// WaitersFor returns the other sessions that wait for locks of this one. It may return a session more than once.
func (v *StateView) WaitersFor(session uint64) (waiters []uint64, err error) {
	inos, err := lockedBy(v.r, session)
	for _, ino := range inos {
		if err != nil {
			return nil, err
		}
		var t lock.Table
		t, err = readLocks(v.r, ino)
		for _, w := range t.Waits {
			ofSession := func(h lock.Lock) bool { return h.Owner.Session == session }
			if !ofSession(w.Lock) && slices.ContainsFunc(t.Blockers(w.Lock), ofSession) {
				waiters = append(waiters, w.Owner.Session)
			}
		}
	}
	return waiters, err
}

// lockedBy returns the inodes on which a session has locks or waits for them, in order.
func lockedBy(r stateReader, session uint64) (inos []Ino, err error) {
	err = r.Scan(sessionLocksKey(session), ownerKey(lock.Owner{Session: session}, 0), func(k, _ []byte) bool {
		if len(k) == ownerKeyLen {
			inos = append(inos, Ino(uint64At(k, 18)))
		}
		return len(inos) <= SessionLocksMax
	})
	slices.Sort(inos)
	return slices.Compact(inos), err
}

const ownerKeyLen = 2 + 3*8

func locksKey(i Ino) []byte                 { return appendUint64(keyPrefix('k'), uint64(i)) }
func sessionLocksKey(session uint64) []byte { return appendUint64(keyPrefix('l'), session) }
func ownerPrefix(o lock.Owner) []byte       { return appendUint64(sessionLocksKey(o.Session), o.ID) }
func ownerKey(o lock.Owner, i Ino) []byte   { return appendUint64(ownerPrefix(o), uint64(i)) }
