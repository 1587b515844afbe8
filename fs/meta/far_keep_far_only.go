package meta

import (
	"cmp"
	"math"
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Old bytes that only far states need are freed on the near peers, once the far peers have them. Their records in the
// shadows are then called far-only. Such a record names only far peers, counts in no total, and is neither repaired nor
// rewritten. If its layout allows no far copy, the record stays and names no peer at all, so that a read fails instead
// of showing zeros.

// farOnlyGoal is the goal that marks a record as far-only. No layout asks for so many copies.
var farOnlyGoal = placement.RedundancyGoal{Copies: math.MaxUint8}

func (rec extentRecord) isFarOnly() bool   { return rec.goal == farOnlyGoal }
func (rec extentRecord) hasNoHolder() bool { return rec.isFarOnly() && len(rec.Location.Peers) == 0 }

// KeepFarOnly makes records of shadows far-only, or ordinary again. It skips records that are gone, and those that a
// far peer has yet to get. PlanFarOnly plans the op.
//
// Errors: fault.Conflict if the far states have changed since the plan. One of them may have been published, and then
// needs its near copies.
type KeepFarOnly struct {
	States        []uint64           // the numbers of the far states when the op was planned
	Leave, Return []ExtentScanCursor // the records that become far-only, and those that become ordinary
}

// FarOnlyMax is the most records in each list of a KeepFarOnly.
const FarOnlyMax = DropMax / 4

func (KeepFarOnly) kind() *opDescriptor { return keepFarOnlyOp }

var keepFarOnlyOp = registerOp(opSpec[KeepFarOnly]{
	number:   118,
	name:     "leave old bytes to far peers",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *KeepFarOnly) {
		wire.List(f, &o.States, farStatesMax, func(n *uint64) { wire.Uints(f, n) })
		for _, list := range []*[]ExtentScanCursor{&o.Leave, &o.Return} {
			wire.List(f, list, FarOnlyMax, func(p *ExtentScanCursor) {
				wire.Uints(f, &p.Ino)
				wire.Ints(f, &p.End)
			})
		}
	},
	apply: withoutResult((*opApplier).keepFarOnly),
})

func (a *opApplier) newRedundancyChecker() (*placement.RedundancyChecker, error) {
	members, err := state.NewView(a.tx).Members()
	return placement.NewRedundancyChecker(members), err
}

func (a *opApplier) keepFarOnly(op KeepFarOnly) error {
	states, err := readFarStates(a.tx)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(states.List, op.States, func(s FarState, n uint64) bool { return s.Number == n }) {
		return fault.New("far state", fault.Conflict, "the states have changed")
	}

	checker, err := a.newRedundancyChecker()
	if err != nil {
		return err
	}

	for i, at := range slices.Concat(op.Leave, op.Return) {
		n, inodeErr := a.loadInode(at.Ino)
		rec, found, err := a.loadRecord(at.Ino, at.End)
		switch leaves := i < len(op.Leave); {
		case err != nil || n == nil || !found || !at.Ino.IsShadow() || rec.isFarOnly() == leaves:
			// The record is gone or needs no change. A record of a live file must never lose its near copies.
		case leaves:
			err = a.makeFarOnly(n, rec, checker)
		default:
			err = a.setGoal(n, rec, n.Layout.Goal())
		}
		if err = cmp.Or(inodeErr, err); err != nil {
			return err
		}
	}
	return nil
}

// makeFarOnly makes rec far-only, and frees its blocks on the near peers. A piece of a stripe then names the far copy
// of its shard as a replica.
func (a *opApplier) makeFarOnly(n *loadedInode, rec extentRecord, checker *placement.RedundancyChecker) error {
	// The near copies stay unless the drive has far members, and each one that should have the bytes has them.
	copyHolders, err := a.wholeCopies(rec)
	farPeers := rec.wantedFarPeers(checker)
	if err != nil || len(checker.FarMembers()) == 0 || len(withoutPeers(farPeers, copyHolders)) > 0 {
		return err
	}

	farOnlyRec := rec
	if rec.striped() {
		s, err := a.loadStripe(rec.Span.Extent)
		if err != nil {
			return err
		}
		farOnlyRec.Location = s.Location().OnPeer(farPeers[0])
	}

	farOnlyRec.goal = farOnlyGoal
	farOnlyRec.Location.Peers = farPeers
	freed := rec.toFreedSpan()

	// A shared record gives up its references on all peers below, so the far peers get new ones first.
	if rec.shared {
		err = a.addRefs(rec.Span, farPeers)
	} else {
		freed.Peers = withoutPeers(freed.Peers, farPeers)
	}
	return cmp.Or(err, a.dropRecord(n, rec), a.freeBlocks(freed), a.addRecord(n, farOnlyRec))
}

// OnlyInFarStates returns a function that reports whether only far states need a piece. That is so if the piece has no
// near holder, although the near peers have all other data. This test needs no record, so it also works for shared
// blocks, whose records are unknown.
func (v *StateView) OnlyInFarStates() (func(InodeExtentPair) bool, error) {
	members, err := state.NewView(v.r).Members()
	far := placement.NewRedundancyChecker(members).FarMembers()
	var near []cluster.PeerID
	for _, m := range members {
		if m.State != cluster.Dead && m.State != cluster.Lost && !slices.Contains(far, m.ID) {
			near = append(near, m.ID)
		}
	}

	var lacking DataAmount
	if err == nil && len(far) > 0 {
		lacking, err = v.Unreadable(near)
	}
	nearPeersHaveAll := err == nil && len(far) > 0 && lacking.Blocks == 0
	return func(piece InodeExtentPair) bool {
		return nearPeersHaveAll && piece.Ino != Striped && len(withoutPeers(piece.Extent.Location.Peers, far)) == 0
	}, err
}

// ShadowRecordCursors returns the places of up to FarOnlyMax records of shadows after the given one, in order.
func (v *StateView) ShadowRecordCursors(after ExtentScanCursor) (list []ExtentScanCursor, err error) {
	from := extentKey(max(after.Ino, shadowSlot.inoOf(0)), after.End+1)
	err = v.r.Scan(keyPrefix('x'), from, func(k, _ []byte) bool {
		list = append(list, ExtentScanCursor{Ino: Ino(uint64At(k, 2)), End: int64(uint64At(k, 10))})
		return len(list) < FarOnlyMax
	})
	return list, err
}

// PlanFarOnly returns the KeepFarOnly op for the records at the given places in shadows. A record leaves the near peers
// if no listed snapshot needs it, and returns if one does. places must be in order, and at most FarOnlyMax.
func (v *StateView) PlanFarOnly(places []ExtentScanCursor) (op KeepFarOnly, err error) {
	states, farErr := v.FarStates()
	checker, checkerErr := v.RedundancyChecker()
	listedSnapshots, err := v.membershipExcluding(nil)
	if err = cmp.Or(err, farErr, checkerErr); err != nil {
		return op, err
	}

	for _, s := range states.List {
		op.States = append(op.States, s.Number)
	}

	var shadow Ino
	var seenBy uint64 // the newest listed snapshot that reads the shadow
	for _, at := range places {
		rec, found, err := getRecord(v.r, at.Ino, at.End)

		// The places are in order, so each shadow's snapshots are looked up once.
		if found && at.Ino != shadow {
			var file Ino
			if file, seenBy, err = v.fileOfShadow(at.Ino); err == nil {
				seenBy, err = listedSnapshots.newestContaining(file, 0, seenBy)
			}
			shadow = at.Ino
		}

		switch needed := rec.bornAfter < seenBy; {
		case err != nil:
			return op, err
		case !found || rec.hasNoHolder():
		case needed && rec.isFarOnly():
			op.Return = append(op.Return, at)
		case !needed && !rec.isFarOnly() && len(states.List) > 0:
			copyHolders, err := v.wholeCopies(rec)
			if err != nil {
				return op, err
			}
			if len(withoutPeers(rec.wantedFarPeers(checker), copyHolders)) == 0 {
				op.Leave = append(op.Leave, at)
			}
		}
	}
	return op, nil
}
