package meta

import "dfs/net/wire"

// ReleaseEndedSessionLocks removes the remaining locks and waiting requests of an ended session. The op is bounded:
// repeat it while Result.More is true.
type ReleaseEndedSessionLocks struct{ Session uint64 }

func (ReleaseEndedSessionLocks) kind() *opDescriptor { return releaseEndedSessionLocksOp }

var releaseEndedSessionLocksOp = registerOp(opSpec[ReleaseEndedSessionLocks]{
	number:   19,
	name:     "end locks",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *ReleaseEndedSessionLocks) { wire.Uints(f, &o.Session) },
	apply:    (*opApplier).releaseEndedSessionLocks,
})

// releaseEndedSessionLocks removes as many locks of a session as one op may.
func (a *opApplier) releaseEndedSessionLocks(op ReleaseEndedSessionLocks) (Result, error) {
	inos, err := lockedBy(a.tx, op.Session)
	if err != nil {
		return Result{}, err
	}

	bytes := 0
	for _, ino := range inos {
		t, err := a.loadLockTable(ino)
		if err != nil {
			return Result{}, err
		}
		if bytes > opBytesMax/2 {
			return Result{More: true}, nil
		}
		bytes += t.storedBytes + inodeBytesApprox
		if err := t.save(t.DropSession(op.Session)); err != nil {
			return Result{}, err
		}
	}
	return Result{}, nil
}
