package repair

import (
	"context"
	"slices"
	"time"

	"dfs/fs/meta"
)

// renewalDelay is the time for which old bytes of a far state must have been lost, before the state is replaced.
const renewalDelay = 5 * time.Second

// renewFarState asks for the next far state if a suspect has lost blocks that only the present one needs. Nothing else
// ends that damage: no peer has the blocks, and no file is left that people could delete.
func (rep *LocalReplicaRepairer) renewFarState(
	ctx context.Context, v *meta.StateView, s *suspectExtent, pieces []meta.InodeExtentPair,
) error {
	due, err := rep.hasLostFarStateBlocks(v, s, pieces)
	if due && err == nil {
		_, err = rep.Propose(ctx, meta.RequestFarState{})
	}
	return err
}

func (rep *LocalReplicaRepairer) hasLostFarStateBlocks(
	v *meta.StateView, s *suspectExtent, pieces []meta.InodeExtentPair,
) (bool, error) {
	lost := rep.LostBlocks(s.id, renewalDelay)
	// The last recount had it too.
	if s.countedBefore && rep.now().Sub(rep.overflow.lastRecountEnd) >= renewalDelay &&
		rep.overflow.recountsSinceChange > 0 {
		lost = s.lostBlocks
	}

	rep.viewMu.Lock()
	defer rep.viewMu.Unlock()
	if f, err := v.FarStates(); err != nil || len(f.List) != 1 || f.Wanted || f.Current {
		return false, err // there is none, or the next one is on its way or would be the same
	}
	onlyInFarStates, err := v.OnlyInFarStates()
	return slices.ContainsFunc(pieces, func(k meta.InodeExtentPair) bool {
		return onlyInFarStates(k) && len(lost.Intersect(blocksOf(k.Extent))) > 0
	}), err
}
