package meta

import (
	"slices"

	"dfs/fs/lock"
	"dfs/net/fault"
	"dfs/net/wire"
)

// ReserveFile gives the proposal's session a reservation of a file (lock.Reservation), under which its mount grants
// locks without the log. The reservation replaces the session's locks of one kind: whole locks if Whole is set, and
// otherwise range locks. RegainLocks is the inverse, or Unlock if no locks remain.
//
// Held must list the replaced locks, in order. It may be empty, or have a shared reservation. No request may wait, and
// no lock of another session may conflict. The ranges of a database's map file cannot be reserved in this way; see
// SwapLocksForReservation.
//
// Errors: fault.Locked, fault.TooManyLocks, fault.Stale.
type ReserveFile struct {
	Ino   Ino
	PID   uint32 // of the reservation
	Whole bool
	Write bool // the reservation is exclusive
	Held  []lock.Lock
}

func (ReserveFile) kind() *opDescriptor { return reserveFileOp }

var reserveFileOp = registerOp(opSpec[ReserveFile]{
	number:   125,
	name:     "reserve a file",
	OpTraits: OpTraits{Bookkeeping, FitsAlways, Proposed},
	sender:   users,
	fields: func(f *wire.FieldCodec, o *ReserveFile) {
		wire.Uints(f, &o.Ino)
		wire.Uint32s(f, &o.PID)
		wire.Bools(f, &o.Whole, &o.Write)
		wire.List(f, &o.Held, FileLocksMax, func(l *lock.Lock) { l.Fields(f) })
	},
	apply: withoutResult((*opApplier).reserveFile),
})

func (a *opApplier) reserveFile(op ReserveFile) error {
	if _, err := a.requireReadOnlyInode(op.Ino); err != nil {
		return err
	}
	if !op.Whole {
		mapped, err := newStateView(a.tx, 0).HasMapFileName(op.Ino)
		if err != nil {
			return err
		}
		if mapped {
			return fault.New("reserve a file", fault.Locked, "inode %d may be the map of a database", op.Ino)
		}
	}

	t, err := a.loadLockTable(op.Ino)
	if err != nil {
		return err
	}
	session := a.proposal.Session
	reservation := lock.Lock{
		Owner: lock.Owner{Session: session, ID: lock.Reservation},
		PID:   op.PID,
		Whole: op.Whole,
		Write: op.Write,
		End:   lock.EndOfAll,
	}
	if !slices.Equal(t.HeldIn(session, op.Whole), op.Held) || !t.ReserveAs(reservation) {
		return fault.New("reserve a file", fault.Locked, "inode %d has other locks", op.Ino)
	}

	t.lastLocker = session
	return t.save(nil)
}
