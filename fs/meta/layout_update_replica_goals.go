package meta

import (
	"math"
	"slices"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// UpdateReplicaGoals sets the goals of records to the replicas and zones that their files' layouts ask for. Repair then
// makes or removes replicas. The op begins at each of the Spots, and reads at most DropMax records in all. There may be
// at most ListMax spots, in ascending order.
type UpdateReplicaGoals struct{ Spots []FileOffset }

// FileOffset is a place in a file. UpdateReplicaGoals reads the records that end after Off.
type FileOffset struct {
	Ino Ino
	Off int64
}

func (UpdateReplicaGoals) kind() *opDescriptor { return updateReplicaGoalsOp }

var updateReplicaGoalsOp = registerOp(opSpec[UpdateReplicaGoals]{
	number:   29,
	name:     "recount replicas",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *UpdateReplicaGoals) {
		wire.List(f, &o.Spots, ListMax, func(s *FileOffset) {
			wire.Uints(f, &s.Ino)
			wire.Ints(f, &s.Off)
		})
	},
	apply: withoutResult((*opApplier).updateReplicaGoals),
})

func (a *opApplier) updateReplicaGoals(op UpdateReplicaGoals) error {
	budget := DropMax
	for _, s := range op.Spots {
		n, err := a.loadInode(s.Ino)
		if err != nil {
			return err
		}
		if n == nil || n.Type != File {
			continue
		}

		truncations, err := loadTruncations(a.tx, &n.Inode)
		if err != nil {
			return err
		}
		goal, err := goalOf(a.tx, &n.Inode)
		if err != nil {
			return err
		}

		list, _, err := a.firstOverlapping(n, s.Off, math.MaxInt64, budget)
		if err != nil {
			return err
		}
		for _, rec := range list {
			// Doomed and inline records need no replicas. A far-only record must keep its goal, which is what marks it.
			if truncations.isDoomed(rec) || rec.Inline != "" || rec.goal == goal || rec.isFarOnly() {
				continue
			}
			if err := a.setGoal(n, rec, goal); err != nil {
				return err
			}
		}

		budget -= len(list)
		if budget <= 0 {
			return nil
		}
	}
	return nil
}

// setGoal stores rec with another goal. It drops and adds the record, so that it moves to its new bucket of the
// histogram.
func (a *opApplier) setGoal(n *loadedInode, rec extentRecord, goal placement.RedundancyGoal) error {
	if err := a.dropRecord(n, rec); err != nil {
		return err
	}

	// The old goal may have kept the bytes from the far peers, which may be owed a copy now.
	if !rec.striped() && rec.goal.MayStayNear() {
		lacks := func(id cluster.PeerID) bool { return !slices.Contains(rec.Location.Peers, id) }
		if err := a.markFarGaps(rec, lacks); err != nil {
			return err
		}
	}
	rec.goal = goal
	return a.addRecord(n, rec)
}
