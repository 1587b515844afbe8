package repair

import (
	"context"
	"slices"
	"time"

	"dfs/fs/meta"
)

// snapshotLossDelay is how long blocks of an off-site snapshot must stay lost before the snapshot is replaced.
const snapshotLossDelay = 5 * time.Second

// replaceDamagedSnapshot requests a new off-site snapshot if the suspect has lost blocks that only the current one
// needs. Nothing else can clear that damage: no peer has the blocks, and there is no file that a user could delete.
func (rep *LocalReplicaRepairer) replaceDamagedSnapshot(
	ctx context.Context, v *meta.StateView, s *suspectExtent, pieces []meta.InodeExtentPair,
) error {
	due, err := rep.hasLostSnapshotBlocks(v, s, pieces)
	if due && err == nil {
		_, err = rep.Propose(ctx, meta.RequestFarState{})
	}
	return err
}

// hasLostSnapshotBlocks reports whether the suspect has a confirmed loss that a new off-site snapshot would clear.
func (rep *LocalReplicaRepairer) hasLostSnapshotBlocks(
	v *meta.StateView, s *suspectExtent, pieces []meta.InodeExtentPair,
) (bool, error) {
	lost := rep.LostBlocks(s.id, snapshotLossDelay)
	// For a suspect in the overflow, the previous recount serves as the first sighting of the loss.
	if s.countedBefore && rep.now().Sub(rep.overflow.lastRecountEnd) >= snapshotLossDelay &&
		rep.overflow.recountsSinceChange > 0 {
		lost = s.lostBlocks
	}

	rep.viewMu.Lock()
	defer rep.viewMu.Unlock()
	if f, err := v.FarStates(); err != nil || len(f.List) != 1 || f.Wanted || f.Current {
		return false, err // no snapshot, or the next one is already due or would be identical
	}
	isOffsiteOnly, err := v.OnlyInFarStates()
	return slices.ContainsFunc(pieces, func(piece meta.InodeExtentPair) bool {
		return isOffsiteOnly(piece) && len(lost.Intersect(blocksOf(piece.Extent))) > 0
	}), err
}
