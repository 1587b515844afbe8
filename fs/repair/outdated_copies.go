package repair

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// OutdatedCopyPruner deletes outdated replicas from a disk that has come back: those that were dropped or freed while
// it was offline. It checks each one first, because it may have become the last intact replica.
type OutdatedCopyPruner struct {
	ReturnedReplicaRegistrar
	DropCheck *ReplicaDropSafetyCheck
	// LatestView returns a view that is at least as new as the call, after all readers of older views are done.
	LatestView func(context.Context) (*meta.StateView, error)
}

// outdatedBatchMax is the number of spans handled per scan of the maps. Each takes about 800 bytes of memory.
var outdatedBatchMax = caps.New("outdated copies in memory", 1<<14, 3)

// Prune calls drop for the spans that can be deleted. done reports that all remaining spans are assigned to this peer.
// Prune overwrites spans.
//
// Unreferenced blocks are dropped at once, and referenced ones after the drop check. Replicas of under-replicated data
// are kept, except as necessary to free neededBytes for repair.
func (o *OutdatedCopyPruner) Prune(
	ctx context.Context, spans []blockstore.Span, neededBytes int64, drop func([]blockstore.Span) error,
) (done bool, err error) {
	if spans, err = o.withoutAssigned(ctx, spans); err != nil {
		return false, err
	}

	outdatedBatchMax.Full(len(spans))
	done = true
	for part := range slices.Chunk(spans, outdatedBatchMax.Max()) {
		batchDone, err := o.pruneBatch(ctx, part, neededBytes, func(list []blockstore.Span) error {
			for _, s := range list {
				neededBytes -= s.Bytes()
			}
			return drop(list)
		})
		if err != nil {
			return false, err
		}
		done = done && batchDone
	}
	return done, nil
}

// withoutAssigned filters out the spans that the metadata assigns to this peer. After ReturnedReplicaRegistrar has run,
// that is nearly all of them.
func (o *OutdatedCopyPruner) withoutAssigned(ctx context.Context, spans []blockstore.Span) ([]blockstore.Span, error) {
	v, err := o.LatestView(ctx)
	if err != nil {
		return nil, err
	}
	defer v.Close()

	order := func(a, b blockstore.Span) int {
		return cmp.Or(bytes.Compare(a.Extent[:], b.Extent[:]), cmp.Compare(a.First, b.First))
	}
	slices.SortFunc(spans, order)

	var pos meta.ExtentScanCursor
	for done := len(spans) == 0; !done; {
		var list []meta.InodeExtentPair
		list, pos, done, err = v.Replicas(o.Self, pos, WalkStep)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		for _, piece := range list {
			s := piece.Extent.Span
			end := piece.Extent.Span.First + piece.Extent.Span.Count
			i, _ := slices.BinarySearchFunc(spans, s, order)
			for ; i < len(spans) && spans[i].Extent == s.Extent && spans[i].First+spans[i].Count <= end; i++ {
				spans[i].Count = 0
			}
		}
	}
	return slices.DeleteFunc(spans, func(s blockstore.Span) bool { return s.Count == 0 }), nil
}

// pruneBatch implements Prune for at most outdatedBatchMax spans.
func (o *OutdatedCopyPruner) pruneBatch(
	ctx context.Context, spans []blockstore.Span, neededBytes int64, drop func([]blockstore.Span) error,
) (done bool, err error) {
	v, err := o.LatestView(ctx)
	if err != nil {
		return false, err
	}

	unreferenced, referenced, err := FindUnreferenced(ctx, v, spans)
	var plans []*CopyPlan
	if err == nil {
		plans, err = o.plansWithVerdicts(v, referenced)
	}
	v.Close()
	if err != nil {
		return false, err
	}

	if err := drop(unreferenced); err != nil {
		return false, err
	}
	for _, s := range unreferenced {
		neededBytes -= s.Bytes()
	}

	done = true
	for len(plans) > 0 && ctx.Err() == nil {
		var batch []*CopyPlan
		for size := int64(0); len(plans) > 0 && len(batch) < BatchExtents && size < BatchBytes; {
			n := 1 // clones can share blocks, so keep all pieces of an extent in one batch
			for n < len(plans) && plans[n].Extent.Span.Extent == plans[0].Extent.Span.Extent {
				n++
			}
			if size >= neededBytes && slices.ContainsFunc(plans[:n], func(p *CopyPlan) bool {
				return p.Have < p.Want
			}) {
				done = false
			} else {
				for _, p := range plans[:n] {
					batch = append(batch, p)
					size += p.Extent.Span.Bytes()
				}
			}
			plans = plans[n:]
		}

		deletable, batchDone := o.findDeletable(ctx, batch)
		if err := drop(deletable); err != nil {
			return false, err
		}
		for _, s := range deletable {
			neededBytes -= s.Bytes()
		}
		done = done && batchDone
	}
	return done && ctx.Err() == nil, ctx.Err()
}

// plansWithVerdicts returns a plan with the redundancy verdict for each piece, grouped by extent.
func (o *OutdatedCopyPruner) plansWithVerdicts(
	v *meta.StateView, referenced []meta.InodeExtentPair,
) (plans []*CopyPlan, err error) {
	checker := placement.RedundancyCheckerFor(o.DropCheck.Members())
	byID := map[blockstore.ID][]*CopyPlan{}
	for _, piece := range referenced {
		p := &CopyPlan{UnderReplicated: meta.UnderReplicated{Ino: piece.Ino, Extent: piece.Extent}}
		if piece.Ino != meta.Striped && !slices.Contains(piece.Extent.Holders(), o.Self) {
			file, err := v.Stat(piece.Ino)
			if err != nil {
				return nil, err
			}
			p.RedundancyVerdict = checker.Verdict(file.Layout.Goal(), piece.Extent.Location.Peers)
		}
		byID[piece.Extent.Span.Extent] = append(byID[piece.Extent.Span.Extent], p)
	}
	for _, pieces := range byID {
		plans = append(plans, pieces...)
	}
	return plans, FindPendingDeleters(v, o.Self, byID)
}

// findDeletable returns the spans of plans that this peer can delete, and whether all the rest is assigned to it. If
// another holder's replica is bad, this peer registers as a holder again, so that the other can heal from it.
func (o *OutdatedCopyPruner) findDeletable(
	ctx context.Context, plans []*CopyPlan,
) (deletable []blockstore.Span, allPlaced bool) {
	members := o.DropCheck.Members()
	keptBlocks := blocksByExtent{}
	var candidates []*CopyPlan
	var requests []*DropRequest
	for _, p := range plans {
		holders := p.Extent.Holders()
		if slices.Contains(holders, o.Self) || p.Extent.Location.HasFarCopy(p.Extent.Span.Extent, o.Self) {
			keptBlocks.add(p.Extent.Span)
		} else {
			candidates = append(candidates, p)
			requests = append(requests,
				&DropRequest{Extent: p.Extent, Drop: []cluster.PeerID{o.Self}, Keep: AvailablePeers(members, holders)})
		}
	}

	o.DropCheck.Check(ctx, requests...)
	deletableBlocks := blocksByExtent{}
	allPlaced = true
	for i, p := range candidates {
		if requests[i].Err == nil {
			deletableBlocks.add(p.Extent.Span)
			continue
		}
		keptBlocks.add(p.Extent.Span)
		allPlaced = false
		if errors.Is(requests[i].Err, fault.Busy) && p.Ino != meta.Striped && len(p.PendingDeleters) == 0 {
			health, err := o.Store.Examine(ctx, p.Extent.Span.Extent)
			if err == nil && len(blocksOf(p.Extent).Minus(health.Live.Minus(health.Bad))) == 0 {
				_ = o.register(ctx, []*CopyPlan{p}) // the replica is kept even if this fails
			}
		}
	}
	return deletableBlocks.without(keptBlocks), allPlaced
}

// blocksByExtent is a set of blocks across many extents.
type blocksByExtent map[blockstore.ID]blockset.Set

func (b blocksByExtent) add(s blockstore.Span) {
	b[s.Extent] = b[s.Extent].Union(blockset.Of(s.First, s.Count))
}

func (b blocksByExtent) without(other blocksByExtent) (spans []blockstore.Span) {
	for id, set := range b {
		for _, r := range set.Minus(other[id]) {
			spans = append(spans, blockstore.Span{Extent: id, First: r.First, Count: r.End - r.First})
		}
	}
	return spans
}

// FindUnreferenced scans all maps. It returns the parts of spans that no map refers to, and the pieces that refer to
// the rest. Committed blocks that have become unreferenced can never be referenced again. It returns fault.Busy while a
// pending truncation hides records that may still move to a snapshot.
func FindUnreferenced(
	ctx context.Context, v *meta.StateView, spans []blockstore.Span,
) (unreferenced []blockstore.Span, referenced []meta.InodeExtentPair, err error) {
	if pending, err := v.TrimPending(0, 1); err != nil || len(pending) > 0 {
		return nil, nil, cmp.Or[error](err, fault.New("find unnamed blocks", fault.Busy, "a file is being truncated"))
	}

	candidateBlocks := blocksByExtent{}
	referencedBlocks := blocksByExtent{}
	for _, s := range spans {
		candidateBlocks.add(s)
	}

	var pos meta.ExtentScanCursor
	for done := len(spans) == 0; !done; {
		var list []meta.InodeExtentPair
		list, pos, done, err = v.Replicas(cluster.PeerID{}, pos, WalkStep)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, nil, err
		}
		for _, piece := range list {
			if s := piece.Extent.Span; candidateBlocks[s.Extent].Overlaps(blockset.Run{
				First: s.First,
				End:   s.First + s.Count,
			}) {
				referenced = append(referenced, piece)
				referencedBlocks.add(s)
			}
		}
	}
	return candidateBlocks.without(referencedBlocks), referenced, nil
}
