package meta

import (
	"cmp"

	"dfs/net/fault"
	"dfs/net/wire"
)

// TakeFarSiteSnapshot takes a far state. Errors: fault.Conflict if there are two.
type TakeFarSiteSnapshot struct{ Time Time }

func (TakeFarSiteSnapshot) kind() *opDescriptor { return takeFarSiteSnapshotOp }

var takeFarSiteSnapshotOp = registerOp(opSpec[TakeFarSiteSnapshot]{
	number:   115,
	name:     "take a far state",
	OpTraits: OpTraits{Bookkeeping, NeedsRoom, Proposed},
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *TakeFarSiteSnapshot) { wire.Ints(f, &o.Time) },
	apply:    onFarStates((*opApplier).takeFarSiteSnapshot),
})

func (a *opApplier) takeFarSiteSnapshot(f *FarSiteSnapshotStatus, op TakeFarSiteSnapshot) error {
	if len(f.List) == farStatesMax {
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
	*f = FarSiteSnapshotStatus{
		List:    append(f.List, FarSiteSnapshot{Snapshot: s, Index: a.proposal.Index}),
		Last:    op.Time,
		Current: true,
	}
	return cmp.Or(err, a.tx.Set(snapshotKey(s.slot), s.encode()))
}
