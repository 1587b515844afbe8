package meta

import (
	"cmp"

	"dfs/net/fault"
	"dfs/net/wire"
)

// TakeFarState takes a far state, which shows the whole drive at Time.
//
// Errors: fault.Conflict if the drive has two already.
type TakeFarState struct{ Time Time }

func (TakeFarState) kind() *opDescriptor { return takeFarStateOp }

var takeFarStateOp = registerOp(opSpec[TakeFarState]{
	number:   115,
	name:     "take a far state",
	OpTraits: OpTraits{Bookkeeping, NeedsRoom, Proposed},
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *TakeFarState) { wire.Ints(f, &o.Time) },
	apply:    onFarStates((*opApplier).takeFarState),
})

func (a *opApplier) takeFarState(states *FarStates, op TakeFarState) error {
	if len(states.List) == farStatesMax {
		return fault.New("far state", fault.Conflict, "the drive has %d", farStatesMax)
	}
	if _, err := a.requireSnapshotRoot(Root); err != nil {
		return err
	}

	snapshots, err := readSnapshots(a.tx)
	if err != nil {
		return err
	}
	s, err := a.beginSnapshotHistory(Snapshot{Dir: Root, Path: "/", Time: op.Time}, snapshots)
	*states = FarStates{
		List:    append(states.List, FarState{Snapshot: s, Index: a.proposal.Index}),
		Last:    op.Time,
		Current: true,
	}
	return cmp.Or(err, a.tx.Set(snapshotKey(s.slot), s.encode()))
}
