package meta

import (
	"cmp"
	"slices"

	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// Bytes that only versions in the trash hold get no new far copy. The leader marks their records with
// placement.RedundancyGoal.Version. No snapshot ever sees a marked record, because a restored file loses its marks
// before it gets a name.

// KeepVersionsNear marks records of versions, so that they get no far copy. It skips records that are gone, inline or
// in a stripe, and those of files that have a name or a further entry of the trash.
type KeepVersionsNear struct {
	Records []VersionRecord // at most KeepNearMax
}

// VersionRecord identifies a record of a version: by the entry of the trash, and the offset at which the record ends.
type VersionRecord struct {
	Key TrashKey
	End int64
}

// KeepNearMax is the most records in a KeepVersionsNear. It is part of the format.
const KeepNearMax = DropMax / 4

func (KeepVersionsNear) kind() *opDescriptor { return keepVersionsNearOp }

var keepVersionsNearOp = registerOp(opSpec[KeepVersionsNear]{
	number:   166,
	name:     "keep versions near",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *KeepVersionsNear) {
		wire.List(f, &o.Records, KeepNearMax, func(r *VersionRecord) {
			trashKeyFields(f, &r.Key)
			wire.Ints(f, &r.End)
		})
	},
	apply: withoutResult(func(a *opApplier, o KeepVersionsNear) error {
		for _, r := range o.Records {
			if err := a.keepVersionNear(r); err != nil {
				return err
			}
		}
		return nil
	}),
})

// isSoleHolder reports whether e is a version, and its inode n has neither a name nor another entry of the trash.
func (e *TrashEntry) isSoleHolder(n *Inode) bool {
	return e.IsVersion() && n.InTrash() && n.trash.entries == 1
}

func (a *opApplier) keepVersionNear(r VersionRecord) error {
	e, n, err := a.loadTrashEntry(r.Key)
	if err != nil || n == nil || !e.isSoleHolder(&n.Inode) {
		return err
	}
	rec, found, err := a.loadRecord(n.Ino, r.End)
	if err != nil || !found || rec.striped() || rec.Inline != "" {
		return err
	}
	return a.markAsVersion(n, rec, true)
}

// markAsVersion sets or clears the mark of rec in n's map.
func (a *opApplier) markAsVersion(n *loadedInode, rec extentRecord, mark bool) error {
	if err := a.dropRecord(n, rec); err != nil {
		return err
	}
	rec.goal.Version = mark
	return a.addRecord(n, rec)
}

// clearVersionMarks clears the marks of up to budget records of n, the file of e, and subtracts their number from
// budget. It reports whether marked records remain.
func (a *opApplier) clearVersionMarks(e TrashEntry, n *loadedInode, budget *int) (more bool, err error) {
	if !e.IsVersion() {
		return false, nil
	}

	var marked []extentRecord
	err = scanRecords(a.tx, &n.Inode, 0, func(rec extentRecord) bool {
		if rec.goal.Version {
			marked = append(marked, rec)
		}
		return len(marked) <= *budget
	})

	for ; err == nil && len(marked) > 0 && *budget > 0; *budget-- {
		err = a.markAsVersion(n, marked[0], false)
		marked = marked[1:]
	}
	return len(marked) > 0, err
}

// VersionRecordLister returns a function that lists the records of an entry for KeepVersionsNear: those that wait for a
// far copy, although only the version needs them. Pieces of stripes are left out, because a stripe is copied as a
// whole.
func (v *StateView) VersionRecordLister() (func(TrashEntry) ([]VersionRecord, error), error) {
	snapshots, listErr := readSnapshots(v.r)
	checker, err := v.RedundancyChecker()
	forecast := &FreeingForecast{view: v, keptSnapshots: newSnapshotMembership(v.r, snapshots)} // with the far states
	return func(e TrashEntry) (list []VersionRecord, err error) {
		n, found, err := getInode(v.r, e.Ino)
		if err != nil || !found || !e.isSoleHolder(&n) {
			return nil, err
		}

		err = forecast.eachUnneededRecord(&n, func(rec extentRecord) error {
			if !rec.striped() && checker.Verdict(rec.goal, rec.Location.Peers).Late > 0 {
				list = append(list, VersionRecord{e.Key, rec.End()})
			}
			return nil
		})
		return list, err
	}, cmp.Or(err, listErr)
}

// StaysNear reports whether KeepVersionsNear has marked the record that ends at an offset of a file.
func (v *StateView) StaysNear(file Ino, end int64) (bool, error) {
	rec, _, err := getRecord(v.r, file, end)
	return rec.goal.Version, err
}

// LostVersions returns the versions that have a marked record whose peers were all removed, as after the loss of the
// home. The entries have only their Key. If there are none, it reads only the histogram.
func (v *StateView) LostVersions() (list []TrashEntry, err error) {
	members, err := state.NewView(v.r).Members()
	if err != nil {
		return nil, err
	}

	allPeersRemoved := func(peers []cluster.PeerID) bool {
		return !slices.ContainsFunc(members, func(m cluster.Member) bool { return slices.Contains(peers, m.ID) })
	}

	anyLost := false
	err = eachBucket(v.r, func(b extentBucket) {
		anyLost = anyLost || (b.goal.Version && allPeersRemoved(b.peers))
	})
	if err != nil || !anyLost {
		return nil, err
	}

	err = v.EachVersion(func(version TrashVersion) (bool, error) {
		n, err := v.Stat(version.Ino)
		if err != nil {
			return false, err
		}
		return true, scanRecords(v.r, &n, 0, func(rec extentRecord) bool {
			lost := rec.goal.Version && allPeersRemoved(rec.Location.Peers)
			if lost {
				list = append(list, TrashEntry{Key: version.Key})
			}
			return !lost
		})
	})
	return list, err
}
