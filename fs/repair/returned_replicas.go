package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// ReturnedDiskStore is the part of the local store that a ReturnedReplicaRegistrar uses.
type ReturnedDiskStore interface {
	IndexedStore
	Examine(context.Context, blockstore.ID) (blockstore.ExtentHealth, error)
	// CancelDeletes ensures that the extents' current blocks survive any pending delete and any power cut.
	CancelDeletes(context.Context, ...blockstore.ID) error
}

// ReturnedReplicaRegistrar registers the replicas on a disk that has come back, reversing MissingReplicaDetector. It
// adds this peer as a holder wherever repair has not yet replaced its replica, or the other holders are gone.
//
// It consults only the store's index. The drop check reads such a replica before any other is dropped.
type ReturnedReplicaRegistrar struct {
	Self    cluster.PeerID
	View    func() (*meta.StateView, error)
	Members func() cluster.View
	Store   ReturnedDiskStore
	Propose func(context.Context, meta.Op) (meta.Result, error)
}

// LivingPeers returns the members that gossip has not declared dead.
func LivingPeers(members cluster.View) (ids []cluster.PeerID) {
	for _, p := range members.Peers {
		if p.Seen != cluster.Dead {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// Pass adds this peer as a holder of the locally stored pieces that need another replica. It returns how many pieces it
// registered, and how many need another pass.
func (r *ReturnedReplicaRegistrar) Pass(ctx context.Context) (registered, postponed int, err error) {
	var pos meta.ExtentScanCursor
	for done := false; !done && err == nil; {
		var plans []*CopyPlan
		if plans, pos, done, err = r.nextCandidates(ctx, pos); err != nil {
			break
		}

		postponed += len(plans)
		// Postpone extents with pending deletes on this peer, which would also delete the registered blocks.
		plans = slices.DeleteFunc(plans, func(p *CopyPlan) bool { return len(p.PendingDeleters) > 0 })
		if err = r.register(ctx, plans); err != nil {
			break
		}

		for _, p := range plans {
			switch {
			case p.Err == nil:
				registered++
				postponed--
			case errors.Is(p.Err, fault.Permission), errors.Is(p.Err, fault.ReadOnly): // left to the leader
				postponed--
			case !errors.Is(p.Err, fault.Conflict) && !errors.Is(p.Err, fault.Stale):
				err = p.Err
			}
		}
	}
	return registered, postponed, err
}

// nextCandidates returns plans for the next page of pieces that are in the local store and need another holder.
func (r *ReturnedReplicaRegistrar) nextCandidates(
	ctx context.Context, pos meta.ExtentScanCursor,
) (plans []*CopyPlan, next meta.ExtentScanCursor, done bool, err error) {
	v, err := r.View()
	if err != nil {
		return nil, pos, false, err
	}
	defer v.Close()
	list, next, done, err := v.Replicas(cluster.PeerID{}, pos, WalkStep)
	isOffsiteOnly, snapshotErr := v.OnlyInFarStates()
	if err = cmp.Or(err, snapshotErr, ctx.Err()); err != nil {
		return nil, pos, false, err
	}

	members := r.Members()
	checker := placement.RedundancyCheckerFor(members)
	living := LivingPeers(members)
	isLiving := func(id cluster.PeerID) bool { return slices.Contains(living, id) }
	byID := map[blockstore.ID][]*CopyPlan{}
	var file meta.Inode
	for _, piece := range list {
		id := piece.Extent.Span.Extent
		holders := piece.Extent.Holders()
		if piece.Ino == meta.Striped || slices.Contains(holders, r.Self) ||
			(isOffsiteOnly(piece) && !members.Far(r.Self)) {
			continue
		}
		if live, err := r.Store.Live(ctx, id); err != nil {
			return nil, pos, false, err
		} else if len(blocksOf(piece.Extent).Minus(live)) > 0 {
			continue
		}

		if file.Ino != piece.Ino {
			if file, err = v.Stat(piece.Ino); err != nil {
				return nil, pos, false, err
			}
		}
		if !slices.ContainsFunc(holders, isLiving) || r.improvesPlacement(checker, file.Layout.Goal(), holders) {
			p := &CopyPlan{UnderReplicated: meta.UnderReplicated{Ino: piece.Ino, Extent: piece.Extent}}
			plans = append(plans, p)
			byID[id] = append(byID[id], p)
		}
	}

	if len(plans) > 0 {
		err = FindPendingDeleters(v, r.Self, byID)
	}
	return plans, next, done, err
}

// improvesPlacement reports whether a replica on this peer brings the data closer to its redundancy goal.
func (r *ReturnedReplicaRegistrar) improvesPlacement(
	checker *placement.RedundancyChecker, g placement.RedundancyGoal, holders []cluster.PeerID,
) bool {
	without := checker.Verdict(g, holders)
	with := checker.Verdict(g, append(slices.Clip(holders), r.Self))
	return without.Have < min(without.Want, with.Have) || with.Crowded < without.Crowded || with.Late < without.Late
}

// register adds this peer as a holder of each plan's piece, and sets the plan's Err. The plans must be in map order.
func (r *ReturnedReplicaRegistrar) register(ctx context.Context, plans []*CopyPlan) error {
	if len(plans) == 0 {
		return nil
	}

	ids := make([]blockstore.ID, len(plans))
	pieces := make([]meta.InodeExtentPair, len(plans))
	for i, p := range plans {
		ids[i] = p.Extent.Span.Extent
		pieces[i] = meta.InodeExtentPair{Ino: p.Ino, Extent: p.Extent}
	}
	if err := r.Store.CancelDeletes(ctx, ids...); err != nil {
		return err
	}
	for i, err := range proposeInBatches(pieces, func(first, end int) error {
		return r.proposeAsHolder(ctx, pieces[first:end])
	}) {
		plans[i].Err = err
	}
	return nil
}

// proposeAsHolder proposes this peer as an additional holder of pieces of one file.
func (r *ReturnedReplicaRegistrar) proposeAsHolder(ctx context.Context, pieces []meta.InodeExtentPair) error {
	op := meta.ReplaceExtents{Ino: pieces[0].Ino}
	members := r.Members() // read after the pieces, or a holder that just joined would look removed
	for _, p := range pieces {
		next := p.Extent
		if live, err := r.Store.Live(ctx, next.Span.Extent); err != nil || len(blocksOf(next).Minus(live)) > 0 {
			return cmp.Or[error](err, fault.New("reclaim", fault.Conflict, "%v is gone", next.Span.Extent))
		}
		next.Location.Peers = append(slices.DeleteFunc(slices.Clone(next.Location.Peers),
			func(id cluster.PeerID) bool { return members.Find(id) == nil }), r.Self)
		op.Old = append(op.Old, p.Extent)
		op.New = append(op.New, next)
	}

	_, err := r.Propose(ctx, op)
	if errors.Is(err, fault.Conflict) { // ReplaceExtents rejects a former holder of a shared extent
		_, err = r.Propose(ctx, meta.AddDamagedExtentReplica{ReplaceExtents: op})
	}
	return err
}

// isOnReturnedDisk reports whether a surveying peer stores the piece without being listed as its holder. That peer is
// about to register the replica, so copying it would be wasted work.
func (d *ReplicaDropSafetyCheck) isOnReturnedDisk(ctx context.Context, p *CopyPlan) bool {
	return d.IndexedBlocks != nil && slices.ContainsFunc(d.Members().Peers, func(m cluster.Peer) bool {
		return m.Surveying && m.Available() && !slices.Contains(p.Extent.Holders(), m.ID) &&
			len(blocksOf(p.Extent).Minus(d.IndexedBlocks(ctx, m.ID, p.Extent.Span.Extent))) == 0
	})
}
