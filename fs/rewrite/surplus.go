package rewrite

import (
	"context"
	"errors"
	"slices"
	"strings"

	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// DropSurplus walks over all extents once and drops surplus replicas. These arise when a member returns after its data
// was re-replicated, or when the data of a draining member has been copied. Each extent keeps as many replicas as its
// layout requires, all of them on online members and freshly verified. DropSurplus returns the number of extents that
// lost a replica.
func (rw *Rewriter) DropSurplus(ctx context.Context) (dropped int, err error) {
	return rw.dropSurplusWhere(ctx, rw.repairOpts.Members, func(*cluster.View, meta.UnderReplicated, meta.Inode) bool {
		return true
	})
}

// DropFromDrained is like DropSurplus, but safe in a degraded cluster. It handles only extents with a replica on a
// drained member. Healthy members must hold as many replicas as the layout will require once the dead members are back.
func (rw *Rewriter) DropFromDrained(ctx context.Context) (dropped int, err error) {
	reliableMembers := func() cluster.View {
		v := rw.repairOpts.Members()
		v.Peers = slices.Clone(v.Peers)
		for i := range v.Peers {
			if hasTrouble(&v.Peers[i]) {
				v.Peers[i].Seen = cluster.Suspect
			}
		}
		return v
	}
	return rw.dropSurplusWhere(ctx, reliableMembers,
		func(v *cluster.View, s meta.UnderReplicated, file meta.Inode) bool {
			onDrainedPeer := false
			for _, p := range v.Peers {
				onDrainedPeer = onDrainedPeer || (p.Drains() && slices.Contains(s.Extent.Location.Peers, p.ID))
			}
			return onDrainedPeer && s.Want >= placement.RedundancyCheckerFor(*v).WithAbsent().TargetCopies(file.Layout)
		})
}

// dropSurplusWhere drops the surplus replicas of the extents for which mayDrop returns true.
func (rw *Rewriter) dropSurplusWhere(
	ctx context.Context, view func() cluster.View, mayDrop func(*cluster.View, meta.UnderReplicated, meta.Inode) bool,
) (dropped int, err error) {
	var pos meta.ExtentScanCursor
	for done := false; !done; {
		v, err := rw.repairOpts.View()
		if err != nil {
			return dropped, err
		}

		members := view()
		var list []meta.UnderReplicated
		list, pos, done, err = v.SurplusIn(repair.DrainedPeers(members), pos, repair.WalkStep)
		var files []meta.Inode
		for _, s := range list {
			file, statErr := v.Stat(s.Ino)
			err = errors.Join(err, statErr)
			files = append(files, file)
		}
		v.Close()
		if err != nil {
			return dropped, err
		}

		var plans []repair.CopyPlan
		for i, s := range list {
			if mayDrop(&members, s, files[i]) {
				plans = append(plans, rw.planSurplusDrop(members, s, files[i]))
			}
		}

		dropped += rw.switchHolders(ctx, plans, "an extent keeps more copies than it needs")
		if ctx.Err() != nil {
			return dropped, ctx.Err()
		}
	}
	return dropped, nil
}

// planSurplusDrop returns the plan that drops the surplus replicas of s.
func (rw *Rewriter) planSurplusDrop(members cluster.View, s meta.UnderReplicated, file meta.Inode) repair.CopyPlan {
	next := s.Extent
	keep, err := placement.ChooseKeepers(rw.repairOpts.PolicyFor(file.Layout, nil), placement.WithoutFar(members),
		next.Location.Peers, s.Want)
	if err == nil {
		next.Location.Peers, err = keptHolders(members, s.Goal, next.Location.Peers, keep)
	}
	return repair.CopyPlan{UnderReplicated: s, NewExtents: []extent.Extent{next}, Err: err}
}

// switchHolders commits plans that copy no data, and only change which existing replicas a record refers to. Each plan
// must pass the drop check. switchHolders returns the number of committed plans, and logs failures with the given
// message.
func (rw *Rewriter) switchHolders(ctx context.Context, plans []repair.CopyPlan, failure string) (switched int) {
	for len(plans) > 0 && ctx.Err() == nil {
		batch := plans[:repair.BatchSize(plans)]
		plans = plans[len(batch):]

		checker := placement.RedundancyCheckerFor(rw.repairOpts.Members())
		rw.repairer.CheckDrops(ctx, len(batch), func(i int) (*repair.CopyPlan, []*repair.DropRequest) {
			p := &batch[i]
			if p.Err == nil {
				p.Err = rw.moveRate.Wait(ctx, p.Extent.Span.Bytes())
			}
			remaining := p.NewExtents[0].Location.Peers
			// The on-site replicas suffice, so an off-site replica is verified only if the plan adds it.
			if !checker.NeedsFar(p.Goal) {
				remaining = repair.Without(remaining, repair.Without(checker.FarMembers(), p.NewHolders))
			}
			return p, []*repair.DropRequest{repair.NewDropRequest(p.Extent, remaining...)}
		})
		rw.repairer.CommitAll(ctx, repair.PointersTo(batch))

		for _, p := range batch {
			switch {
			case p.Err == nil:
				switched++
			case !errors.Is(p.Err, fault.Conflict) && ctx.Err() == nil:
				rw.repairOpts.Log.Debug(failure, "extent", p.Extent.Span.Extent, "err", p.Err)
			}
		}
	}
	return switched
}

// keptHolders returns the holders that keep their replicas. These are the chosen ones, unless another subset is spread
// over more machines or zones; it fails if a peer of that subset is unavailable. Off-site peers keep the replicas that
// the goal assigns to them.
func keptHolders(
	members cluster.View, goal placement.RedundancyGoal, holders, chosen []cluster.PeerID,
) ([]cluster.PeerID, error) {
	checker := placement.RedundancyCheckerFor(members)
	far := checker.FarAmong(goal, holders)
	if all := slices.Concat(chosen, far); !checker.ReducesSafety(goal, holders, all) {
		return all, nil
	}
	best := checker.MostSpread(goal, holders, len(chosen))
	if slices.ContainsFunc(best, func(id cluster.PeerID) bool { return !members.Find(id).Available() }) {
		return nil, fault.New("thin", fault.Unreachable, "the replica in another machine or zone is not there")
	}
	return append(best, far...), nil
}

// hasTrouble reports whether a peer has a problem other than low free space, which dropping replicas would relieve.
func hasTrouble(p *cluster.Peer) bool {
	return p.Trouble != "" && !strings.HasPrefix(p.Trouble, placement.TroubleNearlyFull)
}
