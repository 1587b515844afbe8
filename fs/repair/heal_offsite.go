package repair

import (
	"context"
	"slices"
	"time"

	"dfs/fs/meta"
)

// renewalDelay is the time for which old bytes of a far state must have been lost, before the state is replaced.
const snapshotLossDelay = 5 * time.Second

// renewFarState asks for the next far state if a suspect has lost blocks that only the present one needs. Nothing else
// ends that damage: no peer has the blocks, and no file is left that people could delete.
func (rep *LocalReplicaRepairer) replaceDamagedSnapshot(
	ctx context.Context, v *meta.StateView, s *suspectExtent, pieces []meta.InodeExtentPair,
) error {
	due, err := rep.hasLostSnapshotBlocks(v, s, pieces)
	if due && err == nil {
		_, err = rep.Propose(ctx, meta.RequestFarState{})
	}
	return err
}

func (rep *LocalReplicaRepairer) hasLostSnapshotBlocks(
	v *meta.StateView, s *suspectExtent, pieces []meta.InodeExtentPair,
) (bool, error) {
	lost := rep.LostBlocks(s.id, snapshotLossDelay)
	// The last recount had it too.
	if s.countedBefore && rep.now().Sub(rep.overflow.lastRecountEnd) >= snapshotLossDelay &&
		rep.overflow.recountsSinceChange > 0 {
		lost = s.lostBlocks
	}

	rep.viewMu.Lock()
	defer rep.viewMu.Unlock()
	if f, err := v.FarStates(); err != nil || len(f.List) != 1 || f.Wanted || f.Current {
		return false, err // there is none, or the next one is on its way or would be the same
	}
	isOffsiteOnly, err := v.OnlyInFarStates()
	return slices.ContainsFunc(pieces, func(piece meta.InodeExtentPair) bool {
		return isOffsiteOnly(piece) && len(lost.Intersect(blocksOf(piece.Extent))) > 0
	}), err
}
