package meta

import (
	"cmp"

	"dfs/net/fault"
	"dfs/net/wire"
)

// DropSnapshot deletes a snapshot of Dir, even if Dir is gone. Later PruneHistory ops free its space.
//
// Errors: fault.NotExist.
type DropSnapshot struct {
	Dir    Ino
	Name   string
	Number uint64 // unless it is 0, the snapshot must have this number, so that a newer one of the name stays
}

func (DropSnapshot) kind() *opDescriptor { return dropSnapshotOp }

var dropSnapshotOp = registerOp(opSpec[DropSnapshot]{
	number:   71,
	name:     "delete a snapshot",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *DropSnapshot) {
		wire.Uints(f, &o.Dir)
		wire.String(f, &o.Name, pathMax)
		wire.Uints(f, &o.Number)
	},
	apply: withoutResult((*opApplier).dropSnapshot),
})

func (a *opApplier) dropSnapshot(op DropSnapshot) error {
	snapshots, err := readSnapshots(a.tx)
	if err != nil {
		return err
	}
	i := findSnapshot(snapshots, op.Dir, op.Name)
	if i < 0 || (op.Number != 0 && op.Number != snapshots[i].Number) {
		return fault.New("snapshot", fault.NotExist, "%q", op.Name)
	}

	now := Time(a.proposal.Time)
	snapshotDir, err := a.loadSnapshotDir(Inode{Ino: op.Dir}, now)
	if err != nil {
		return err
	}
	if err := a.removeFromSnapshotDir(snapshotDir, snapshots[i], now); err != nil {
		return err
	}

	// A snapshot directory exists only while it lists a snapshot.
	snapshotDir.deleted = snapshotDir.Size == 0
	if snapshotDir.deleted {
		a.change.Names = append(a.change.Names, NameChange{Dir: op.Dir, Name: SnapshotsName, Child: snapshotDir.Ino})
	}
	return a.endSnapshotHistory(snapshots[i], snapshots)
}

// removeFromSnapshotDir deletes the stored Snapshot s, and its entry in the snapshot directory.
func (a *opApplier) removeFromSnapshotDir(snapshotDir *loadedInode, s Snapshot, now Time) error {
	entry, found, err := findDent(a.tx, &snapshotDir.Inode, s.Name)
	if err == nil && !found {
		err = wrapCorrupt("snapshot", fault.New("snapshot", fault.NotExist, "the name %q", s.Name))
	}
	if err != nil {
		return err
	}
	a.countInSnapshotDir(snapshotDir, entry, -1, now)
	return cmp.Or(a.deleteEntryKey(snapshotDir, entry), a.tx.Delete(snapshotKey(s.slot)))
}

// endSnapshotHistory stops ops from saving history for the dropped snapshot. snapshots is the list from before the
// drop.
func (a *opApplier) endSnapshotHistory(dropped Snapshot, snapshots []Snapshot) error {
	info, err := readSnapshotInfo(a.tx)
	if err != nil {
		return err
	}

	// The list is in ascending order, so the last remaining snapshot is the newest.
	info.newestNumber = 0
	for _, s := range snapshots {
		if s.Number != dropped.Number {
			info.newestNumber = s.Number
		}
	}
	return a.tx.Set(snapshotInfoKey, info.encode())
}
