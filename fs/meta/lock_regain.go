package meta

import (
	"errors"
	"slices"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/net/fault"
	"dfs/net/wire"
)

// RegainMax is the most files in a RegainLocks.
const RegainMax = 1024

// RegainLocks gives the proposal's session all of these locks, or none. Programs of its mount count on them although
// the log does not have them, because their session has ended or the mount was cut off. That has done no harm if no
// other session has locked or changed any of the files after the log index Since. Repeating the op changes nothing.
//
// The op also ends a reservation: a file's locks replace the session's reservation of the same kind (whole or range) as
// the first of them. Below level.WayBack they replace only an exclusive reservation.
//
// Errors: fault.Locked if another session has used a file, fault.TooManyLocks, fault.Invalid.
type RegainLocks struct {
	Since uint64
	Files []FileLocks
}

// FileLocks are one mount's locks on a file; Owner.Session is ignored. A file that is only open for writing has none.
type FileLocks struct {
	Ino  Ino
	Held []lock.Lock
}

func (RegainLocks) kind() *opDescriptor { return regainLocksOp }

var regainLocksOp = registerOp(opSpec[RegainLocks]{
	number:   92,
	name:     "regain locks",
	OpTraits: OpTraits{Bookkeeping, FitsAlways, Proposed},
	sender:   users,
	readerMay: func(o RegainLocks, _ state.ProposalContext) bool {
		return !slices.ContainsFunc(o.Files, func(f FileLocks) bool {
			return slices.ContainsFunc(f.Held, func(l lock.Lock) bool { return l.Write })
		})
	},
	fields: func(f *wire.FieldCodec, o *RegainLocks) {
		wire.Uints(f, &o.Since)
		wire.List(f, &o.Files, RegainMax, func(file *FileLocks) {
			wire.Uints(f, &file.Ino)
			wire.List(f, &file.Held, FileLocksMax, func(l *lock.Lock) { l.Fields(f) })
		})
	},
	apply: withoutResult((*opApplier).regainLocks),
})

func (a *opApplier) regainLocks(op RegainLocks) error {
	bytes := 0
	for _, file := range op.Files {
		if err := a.checkUnused(file, op.Since); err != nil {
			return err
		}
		if len(file.Held) == 0 {
			continue
		}

		t, err := a.loadLockTable(file.Ino)
		if err != nil {
			return err
		}

		bytes += t.storedBytes + inodeBytesApprox*len(file.Held)
		if bytes > opBytesMax {
			return fault.New("regain locks", fault.TooManyLocks, "more than one op can hold")
		}
		if err := t.grantAll(file.Held); err != nil {
			return err
		}
	}
	return nil
}

// grantAll gives the locks to the proposal's session, in place of its reservation, and saves the table. It returns
// fault.Locked if one of them conflicts with a lock of another owner.
func (t *lockTable) grantAll(locks []lock.Lock) error {
	formatLevel, err := t.applier.inodeFormat.levelIn(t.applier.tx)
	if err != nil {
		return err
	}

	woken := t.ExchangeReservation(t.applier.proposal.Session, locks[0].Whole, formatLevel >= level.WayBack, locks)
	for _, l := range locks {
		l.Owner.Session = t.applier.proposal.Session
		if !l.Valid() {
			return fault.New("regain locks", fault.Invalid, "bytes [%d, %d)", l.From, l.End)
		}
		if err := t.checkRivalLocks(l); err != nil {
			return err
		}
		ok, alsoWoken := t.TryLock(l)
		if !ok {
			return errUsedByOther(t.ino, "locked")
		}
		woken = append(woken, alsoWoken...)
	}

	t.lastLocker = t.applier.proposal.Session
	return t.save(woken)
}

// checkUnused returns fault.Locked if another session has locked, written or removed a file after the index since.
func (a *opApplier) checkUnused(file FileLocks, since uint64) error {
	n, err := a.requireReadOnlyInode(file.Ino)
	switch {
	case errors.Is(err, fault.Stale) && len(file.Held) == 0:
		return nil // a temporary file without a name is deleted when its session ends
	case errors.Is(err, fault.Stale), err == nil && n.Nlink == 0 && n.Changed > since:
		return errUsedByOther(file.Ino, "removed")
	case err != nil:
		return err
	case n.DataGen > since && n.Writer != a.proposal.Session:
		return errUsedByOther(file.Ino, "changed")
	}

	b, found, err := a.tx.Get(lastLockKey(file.Ino))
	if err != nil || !found {
		return err
	}
	d := wire.NewReader(b)
	if index, session := d.Uint(), d.Uint(); index > since && session != a.proposal.Session {
		return errUsedByOther(file.Ino, "locked")
	}
	return wrapCorrupt("last lock", d.Done())
}

func errUsedByOther(ino Ino, verb string) error {
	return fault.New("regain locks", fault.Locked, "another machine has %s inode %d", verb, ino)
}

// noteLocker records that a session has just got a lock on a file, so that checkUnused can tell even after the lock has
// ended. The record lasts as long as the file.
func (a *opApplier) noteLocker(ino Ino, session uint64) error {
	if session == 0 || ino.InSnapshot() {
		return nil
	}
	if formatLevel, err := a.inodeFormat.levelIn(a.tx); err != nil || formatLevel < level.Homes {
		return err
	}
	return a.tx.Set(lastLockKey(ino), appendUints(nil, a.proposal.Index, session))
}

// forgetLocker deletes the record that noteLocker has written for a file.
func (a *opApplier) forgetLocker(ino Ino) error {
	if _, found, err := a.tx.Get(lastLockKey(ino)); err != nil || !found {
		return err
	}
	return a.tx.Delete(lastLockKey(ino))
}

func lastLockKey(i Ino) []byte { return appendUint64(keyPrefix('K'), uint64(i)) }
