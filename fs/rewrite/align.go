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

// AlignReplicas finds extents whose files name different replicas, and makes the files name the same ones. A replica
// that no file names any more is then freed. Such extents remain if a leader dies, or balancing is stopped, after one
// file of a shared extent has moved and before the others have followed.
//
// Each file keeps its number of replicas. A file only gets replicas that another file names already. They are synced
// and read back first, and the op is refused if one of them was freed meanwhile. So AlignReplicas is safe while a move
// runs, but it may undo that move.
//
// The given function is called before each batch, and returns an error if AlignReplicas must end. AlignReplicas returns
// how many records it has changed, and how many it could not change.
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

// alignBatch is AlignReplicas for as many extents as targets has room for.
func (rw *Rewriter) alignBatch(
	ctx context.Context, mayContinue func() error, targets map[blockstore.ID]targetReplicas,
) (
	aligned, left int, err error,
) {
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

// forEachShared calls fn for all replicated extents that several records may name, some at a time.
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

// targetReplicas is the replicas that all files of an extent are to name.
type targetReplicas struct {
	blocks         uint32 // that they have at least
	peers          []cluster.PeerID
	utilizationSum float64 // sum of the peers' fills
}

// isBetter reports whether r suits more files than other. If both suit as many, the emptier peers are better, because a
// move that was interrupted went there.
func (r targetReplicas) isBetter(other targetReplicas) bool {
	switch {
	case r.blocks != other.blocks:
		return r.blocks > other.blocks
	case len(r.peers) != len(other.peers):
		return len(r.peers) > len(other.peers)
	}
	return r.utilizationSum < other.utilizationSum
}

// findTargets adds the best replicas of those extents in list that have more replicas than a file of theirs names.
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

// holdersOf returns the peers that should have all of a span.
func holdersOf(shared []meta.PeerBlocks, s blockstore.Span) (ids []cluster.PeerID) {
	for _, h := range shared {
		if h.Blocks.Covers(blockset.Run{First: s.First, End: s.First + s.Count}) {
			ids = append(ids, h.Peer)
		}
	}
	return ids
}

// planAlignments returns the changes that make the records in list name the replicas of their targets.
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
		if len(holders) < len(newHolders) { // its layout asks for fewer
			if newHolders, err = placement.ChooseKeepers(rw.repairOpts.Pick(file.Layout, nil), members, newHolders,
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
			New:             repair.Without(newHolders, holders),
		}
		if len(repair.Without(p.New, holdersOf(shared, e.Span))) > 0 {
			continue // they have only a part of what this file needs
		}

		e.Location.Peers = slices.Clone(newHolders)
		p.Next = []extent.Extent{e}
		plans = append(plans, p)
	}
	return plans, nil
}
