package meta

import "dfs/fs/lock"

// InheritedLocksMax is the most locks that an ended session can pass on to its successor. It may be fewer, because one
// op must rewrite their tables, which also have the locks of other sessions.
const InheritedLocksMax = 1024

// inheritLocks gives the locks of an ended session to the proposal's session, and drops its waiting requests. Those of
// others stay in their queues. It stops at the limits of one op, and leaves the remaining locks with the ended session.
func (a *opApplier) inheritLocks(ended uint64) error {
	inos, err := lockedBy(a.tx, ended)
	if err != nil {
		return err
	}

	bytes := 0
	locks := 0
	for i, ino := range inos {
		t, err := a.loadLockTable(ino)
		if err != nil {
			return err
		}

		bytes += t.storedBytes
		locks += t.Transfer(ended, a.proposal.Session)
		if bytes > 2*opBytesMax || locks > InheritedLocksMax || i >= 2*InheritedLocksMax {
			return nil
		}
		if err := t.save(t.DropSession(ended)); err != nil {
			return err
		}
	}
	return nil
}

// HeldBy returns the locks that a session holds, by file.
func (v *StateView) HeldBy(session uint64) (map[Ino][]lock.Lock, error) {
	inos, err := lockedBy(v.r, session)
	if err != nil {
		return nil, err
	}

	held := map[Ino][]lock.Lock{}
	for _, ino := range inos {
		t, err := readLocks(v.r, ino)
		if err != nil {
			return nil, err
		}
		for _, l := range t.Held {
			if l.Owner.Session == session {
				held[ino] = append(held[ino], l)
			}
		}
	}
	return held, nil
}
