package meta

import (
	"slices"

	"dfs/fs/lock"
	"dfs/net/fault"
	"dfs/net/wire"
)

// SwapLocksForReservation replaces the range locks of the proposal's session on a file by an exclusive reservation
// (lock.Reservation), under which its mount grants locks without the log. RegainLocks is the inverse.
//
// Held must list all range locks of the file, in order, and no request may wait. On the map file of a database, one of
// them must be a presence lock, because other mounts take the reservation for one (lock_mapped_databases.go).
//
// Errors: fault.Locked.
type SwapLocksForReservation struct {
	Ino  Ino
	PID  uint32 // of the reservation
	Held []lock.Lock
}

func (SwapLocksForReservation) kind() *opDescriptor { return swapLocksForReservationOp }

var swapLocksForReservationOp = registerOp(opSpec[SwapLocksForReservation]{
	number:   124,
	name:     "reserve locks",
	OpTraits: OpTraits{Bookkeeping, FitsAlways, Proposed},
	sender:   users,
	fields: func(f *wire.FieldCodec, o *SwapLocksForReservation) {
		wire.Uints(f, &o.Ino)
		wire.Uint32s(f, &o.PID)
		wire.List(f, &o.Held, FileLocksMax, func(l *lock.Lock) { l.Fields(f) })
	},
	apply: withoutResult((*opApplier).swapLocksForReservation),
})

func (a *opApplier) swapLocksForReservation(op SwapLocksForReservation) error {
	t, err := a.loadLockTable(op.Ino)
	if err != nil {
		return err
	}

	if !slices.Equal(t.Ranges(), op.Held) || !t.Reserve(a.proposal.Session, op.PID) {
		return fault.New("reserve locks", fault.Locked, "inode %d has other locks", op.Ino)
	}

	for _, db := range mappedDBKinds {
		data, err := db.dataFileName(newStateView(a.tx, 0), op.Ino)
		if err != nil {
			return err
		}
		if data.Dir != 0 && !slices.ContainsFunc(op.Held, func(l lock.Lock) bool { return l.End == db.presenceEnd }) {
			return fault.New("reserve locks", fault.Locked, "the database of inode %d is not open", op.Ino)
		}
	}

	t.lastLocker = a.proposal.Session
	return t.save(nil)
}
