package meta

import (
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Unlock releases the locks of an owner in the proposal's session on the bytes [From, End). It is no error if there is
// nothing to release, or if the file is gone.
//
// If Cancel is not 0, the op instead removes the waiting request with that ID. Result.More then says that the request
// was still queued; otherwise it was granted, or never existed.
//
// Errors: fault.Invalid; fault.TooManyLocks if splitting a lock in two would exceed a limit.
type Unlock struct {
	Ino       Ino
	Owner     uint64
	Whole     bool
	From, End uint64
	Cancel    uint64
}

func (Unlock) kind() *opDescriptor { return unlockOp }

var unlockOp = registerOp(opSpec[Unlock]{
	number:    18,
	name:      "unlock",
	OpTraits:  OpTraits{Bookkeeping, FitsAlways, Proposed},
	sender:    users,
	readerMay: func(Unlock, state.ProposalContext) bool { return true },
	fields: func(f *wire.FieldCodec, o *Unlock) {
		wire.Uints(f, &o.Ino)
		wire.Uints(f, &o.Owner)
		wire.Bools(f, &o.Whole)
		wire.Uints(f, &o.From, &o.End, &o.Cancel)
	},
	apply: (*opApplier).unlock,
})

func (a *opApplier) unlock(op Unlock) (r Result, err error) {
	o := lock.Owner{Session: a.proposal.Session, ID: op.Owner}
	t, err := a.loadLockTable(op.Ino)
	if err != nil {
		return Result{}, err
	}

	var woken []lock.Waiter
	switch {
	case op.Cancel != 0:
		r.More, woken = t.Cancel(o.Session, op.Cancel)
	case op.From >= op.End || op.End > lock.EndOfAll:
		return Result{}, fault.New("unlock", fault.Invalid, "bytes [%d, %d)", op.From, op.End)
	default:
		woken = t.Release(o, op.Whole, op.From, op.End)
	}
	return r, t.save(woken)
}
