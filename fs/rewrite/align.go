package rewrite

import (
	"context"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/cluster/job"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
)

// AlignReplicas makes all files that share an extent refer to the same replicas, which frees the replicas that no file
// uses any more. The files can disagree if the leader dies, or rebalancing is stopped, after only some of them were
// switched to a moved replica.
//
// Each file keeps its replica count, and is only switched to replicas that another file already uses. These are synced
// and verified first, and the op fails if one of them was freed meanwhile. So AlignReplicas is safe during a move,
// although it may undo the move.
//
// mayContinue is called before each batch, and ends the walk by returning an error. AlignReplicas returns the number of
// records that it changed, and the number that it could not change.
func (rw *Rewriter) AlignReplicas(ctx context.Context, mayContinue func() error) (aligned, left int, err error) {
	for {
		targets := map[blockstore.ID]targetReplicas{}
		n, left, err := rw.alignBatch(ctx, mayContinue, targets)
		aligned += n
		if err != nil || n == 0 || !sharedMovesMax.Full(len(targets)) {
			return aligned, left, err
		}
	}
}

// alignBatch aligns up to sharedMovesMax extents. A first walk fills targets, and a second one switches the records.
func (rw *Rewriter) alignBatch(
	ctx context.Context, mayContinue func() error, targets map[blockstore.ID]targetReplicas,
) (aligned, left int, err error) {
	members := rw.repairOpts.Members()
	if err := rw.forEachShared(ctx, mayContinue, func(v *meta.StateView, list []meta.InodeExtentPair) error {
		return findTargets(v, members, list, targets)
	}); err != nil || len(targets) == 0 {
		return 0, 0, err
	}

	var plans []repair.CopyPlan
	err = rw.forEachShared(ctx, mayContinue, func(v *meta.StateView, list []meta.InodeExtentPair) error {
		more, err := rw.planAlignments(v, members, list, targets)
		plans = append(plans, more...)
		for err == nil && len(plans) > 0 {
			if err = mayContinue(); err != nil {
				return err
			}
			n := repair.BatchSize(plans)
			switched := rw.switchHolders(ctx, plans[:n], "files name different replicas of an extent")
			aligned += switched
			left = left + n - switched
			plans = plans[n:]
			err = ctx.Err()
		}
		return err
	})
	return aligned, left, err
}

// forEachShared calls fn with batches of the records whose replicated extents may be shared.
func (rw *Rewriter) forEachShared(
	ctx context.Context, mayContinue func() error, fn func(*meta.StateView, []meta.InodeExtentPair) error,
) error {
	var pos meta.ExtentScanCursor
	for done := false; !done; {
		if err := mayContinue(); err != nil {
			return err
		}

		began := time.Now()
		v, err := rw.repairOpts.View()
		if err != nil {
			return err
		}

		var list []meta.InodeExtentPair
		if list, pos, done, err = v.SharedIn(pos, repair.WalkStep); err == nil {
			err = fn(v, list)
		}
		v.Close()
		if err != nil {
			return err
		}

		if !done && job.Throttle(ctx, began) != nil {
			return ctx.Err()
		}
	}
	return ctx.Err()
}

// targetReplicas is the set of replicas that all files of an extent should refer to.
type targetReplicas struct {
	blocks         uint32 // number of blocks that each replica is known to have
	peers          []cluster.PeerID
	utilizationSum float64 // sum of stored/capacity over peers
}

// isBetter reports whether r can serve more files than other. On a tie the emptier peers win, because an interrupted
// move was headed there.
func (r targetReplicas) isBetter(other targetReplicas) bool {
	switch {
	case r.blocks != other.blocks:
		return r.blocks > other.blocks
	case len(r.peers) != len(other.peers):
		return len(r.peers) > len(other.peers)
	}
	return r.utilizationSum < other.utilizationSum
}

// findTargets records in targets the best replica set for each extent in list that has more replicas than its record
// refers to.
func findTargets(
	v *meta.StateView, members cluster.View, list []meta.InodeExtentPair,
	targets map[blockstore.ID]targetReplicas,
) error {
	for _, record := range list {
		e := record.Extent
		candidate := targetReplicas{blocks: e.Span.Count, peers: e.Location.Peers}
		reliable := true
		for _, id := range candidate.peers {
			p := members.Find(id)
			if reliable = p != nil && p.Counts() && p.Available(); !reliable {
				break
			}
			candidate.utilizationSum += float64(p.Stored) / float64(max(1, p.Capacity))
		}

		old, known := targets[e.Span.Extent]
		if !reliable || (known && !candidate.isBetter(old)) || (!known && sharedMovesMax.Full(len(targets))) {
			continue
		}

		shared, err := v.Shared(e.Span.Extent)
		if err != nil {
			return err
		}
		if len(holdersOf(shared, e.Span)) > len(candidate.peers) {
			targets[e.Span.Extent] = candidate
		}
	}
	return nil
}

// holdersOf returns the peers that hold all blocks of s, according to the reference counts in shared.
func holdersOf(shared []meta.PeerBlocks, s blockstore.Span) (ids []cluster.PeerID) {
	for _, h := range shared {
		if h.Blocks.Covers(blockset.Run{First: s.First, End: s.First + s.Count}) {
			ids = append(ids, h.Peer)
		}
	}
	return ids
}

// planAlignments returns the plans that switch the records in list to their target replicas.
func (rw *Rewriter) planAlignments(
	v *meta.StateView, members cluster.View, list []meta.InodeExtentPair,
	targets map[blockstore.ID]targetReplicas,
) (plans []repair.CopyPlan, err error) {
	checker := placement.RedundancyCheckerFor(members)
	for _, record := range list {
		e := record.Extent
		target, found := targets[e.Span.Extent]
		holders := e.Location.Peers
		newHolders := target.peers
		if !found || len(holders) > len(newHolders) || len(repair.Without(holders, newHolders)) == 0 {
			continue
		}

		file, err := v.Stat(record.Ino)
		if err != nil {
			return nil, err
		}
		if len(holders) < len(newHolders) { // this file's layout needs fewer replicas
			if newHolders, err = placement.ChooseKeepers(rw.repairOpts.PolicyFor(file.Layout, nil), members, newHolders,
				len(holders)); err != nil {
				continue
			}
		}

		if checker.ReducesSafety(file.Layout.Goal(), holders, newHolders) {
			continue
		}

		shared, err := v.Shared(e.Span.Extent)
		if err != nil {
			return nil, err
		}
		p := repair.CopyPlan{
			UnderReplicated: meta.UnderReplicated{Ino: record.Ino, Extent: e},
			NewHolders:      repair.Without(newHolders, holders),
		}
		if len(repair.Without(p.NewHolders, holdersOf(shared, e.Span))) > 0 {
			continue // the new holders lack some of this file's blocks
		}

		e.Location.Peers = slices.Clone(newHolders)
		p.NewExtents = []extent.Extent{e}
		plans = append(plans, p)
	}
	return plans, nil
}
