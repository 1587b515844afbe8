package meta

import (
	"cmp"
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// AdvanceFarState takes one step in the life of the far state with this Number.
//
// Errors: fault.NotExist, Conflict (see FarYields), Invalid (an unknown step).
type AdvanceFarState struct {
	Number uint64
	Step   FarStateStep
	Peer   cluster.PeerID // for FarStored and FarArrived
}

// FarStateStep is a step in the life of a far state. For each peer, the order is FarStored, FarCommitted and
// FarArrived. The other steps end the state. The numbers are sent.
type FarStateStep uint8

const (
	// FarArrived makes the peer a holder, once its log has FarStored. The older state is dropped when all its holders
	// have the newer one.
	FarArrived FarStateStep = iota + 1
	// FarObsolete drops the state.
	FarObsolete
	// FarYields drops the state if it is still FarStates.Unfinished, and otherwise fails with fault.Conflict.
	FarYields
	// FarPublished turns the state into an ordinary snapshot of the root, under its PublicName.
	FarPublished
	// FarStored records that the peer has all bytes of the state.
	FarStored
	// FarCommitted changes nothing. It exists because only a later log entry tells a peer that FarStored is committed.
	FarCommitted
)

func (AdvanceFarState) kind() *opDescriptor { return advanceFarStateOp }

var advanceFarStateOp = registerOp(opSpec[AdvanceFarState]{
	number:   117,
	name:     "settle a far state",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *AdvanceFarState) {
		wire.Uints(f, &o.Number)
		wire.Byte(f, &o.Step)
		wire.Fixed(f, o.Peer[:])
	},
	apply: onFarStates((*opApplier).advanceFarState),
})

func (a *opApplier) advanceFarState(states *FarStates, op AdvanceFarState) error {
	i := slices.IndexFunc(states.List, func(s FarState) bool { return s.Number == op.Number })
	if i < 0 {
		return fault.New("far state", fault.NotExist, "number %d", op.Number)
	}

	s := &states.List[i]
	snapshots, err := readSnapshots(a.tx)
	switch {
	case err != nil:
	case op.Step == FarStored:
		s.Stored = sortPeers(append(s.Stored, op.Peer))
		return nil
	case op.Step == FarCommitted:
		return nil
	case op.Step == FarArrived && !slices.Contains(s.Stored, op.Peer): // the peer has lost a copy since
		return nil
	case op.Step == FarArrived:
		s.Holders = sortPeers(append(s.Holders, op.Peer))
		s.Gapped = withoutPeers(s.Gapped, []cluster.PeerID{op.Peer})

		// The older state is needed until each of its holders has the newer one without gaps.
		if older := states.List[0]; i > 0 && len(withoutPeers(older.Holders, withoutPeers(s.Holders, s.Gapped))) == 0 {
			return a.advanceFarState(states, AdvanceFarState{Number: older.Number, Step: FarObsolete})
		}
		return nil
	case op.Step == FarYields && s != states.Unfinished():
		err = fault.New("far state", fault.Conflict, "number %d has arrived", op.Number)
	case op.Step == FarYields || op.Step == FarObsolete:
		err = cmp.Or(a.tx.Delete(snapshotKey(s.slot)), a.endSnapshotHistory(s.Snapshot, snapshots))
	case op.Step == FarPublished:
		err = a.publishFarState(s, snapshots)
	default:
		err = fault.New("far state", fault.Invalid, "step %d", op.Step)
	}

	// Only the steps that end a far state come this far.
	states.Current = states.Current && s != states.Newest()
	states.List = slices.Delete(states.List, i, i+1)
	return err
}

// publishFarState gives s a name in the snapshot directory of the root.
func (a *opApplier) publishFarState(s *FarState, snapshots []Snapshot) error {
	root, err := a.requireSnapshotRoot(Root)
	if err != nil {
		return err
	}
	snapshotDir, err := a.loadSnapshotDir(root, Time(a.proposal.Time))
	if err != nil {
		return err
	}

	// An ordinary snapshot may have that name already.
	for s.Name = s.PublicName(); findSnapshot(snapshots, Root, s.Name) >= 0; {
		s.Name += "+"
	}
	return a.addToSnapshotDir(snapshotDir, s.Snapshot, Time(a.proposal.Time))
}

// outdateFarState clears FarStates.Current if an op with this effect changes what programs see, apart from access
// times.
func (a *opApplier) outdateFarState(effect OpVisibilityToPrograms) error {
	if effect == Bookkeeping || effect == AccessTime {
		return nil
	}
	if info, err := a.history.loadSnapshotInfo(); err != nil || !info.farStateCurrent {
		return err
	}
	a.history.snapshotInfo.farStateCurrent = false
	return a.tx.Set(snapshotInfoKey, a.history.snapshotInfo.encode())
}

// markFarGaps records that the peers for which lacks returns true do not have rec. In each far state that may contain
// rec, these peers leave Stored, and holders become gapped. The leader then checks them again.
func (a *opApplier) markFarGaps(rec extentRecord, lacks func(cluster.PeerID) bool) error {
	if seen, err := a.isSeenBySnapshot(rec); err != nil || !seen {
		return err
	}

	states, err := readFarStates(a.tx)
	changed := false
	for i := range states.List {
		s := &states.List[i]
		for _, id := range slices.Clone(s.Stored) {
			if rec.bornAfter < s.Number && lacks(id) {
				if s.IsCompleteOn(id) {
					s.Gapped = append(s.Gapped, id)
				}
				s.Stored = withoutPeers(s.Stored, []cluster.PeerID{id})
				changed = true
			}
		}
	}

	if err != nil || !changed {
		return err
	}
	return a.tx.Set(farStatesKey, states.encode())
}

// markGapsAfterReplace calls markFarGaps for the peers that have rec, but lack one of the extents that replace it.
func (a *opApplier) markGapsAfterReplace(rec extentRecord, replacement ReplaceExtents) error {
	oldHolders, err := a.wholeCopies(rec)
	var lostHolders []cluster.PeerID
	for _, e := range replacement.New {
		if e.Off < rec.End() && rec.Off < e.End() {
			lostHolders = append(lostHolders, withoutPeers(oldHolders, e.Location.Peers)...)
		}
	}
	if err != nil || len(lostHolders) == 0 {
		return err
	}
	return a.markFarGaps(rec, func(id cluster.PeerID) bool { return slices.Contains(lostHolders, id) })
}
