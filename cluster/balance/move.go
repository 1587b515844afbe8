package balance

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

// MoveCandidate is an extent for a Plan. One of its replicas, or its only shard, may move.
type MoveCandidate struct {
	Bytes   int64            // of each replica
	Holders []cluster.PeerID // peers that may give their replica or shard away
	// Others are further peers that must not get it, because they have other shards of its stripe, or replicas that
	// stay.
	Others []cluster.PeerID
	Goal   placement.RedundancyGoal
}

// Move decides whether one of e's holders gives its replica away, and to which peer. The choice is spread evenly over
// all data of a peer. So show each extent to the plan once, in any order.
//
// A move never makes the replicas or shards more crowded (placement.FailureDomainOverlap). The target is never fuller
// than the source afterwards, so the moves always end.
func (p *Plan) Move(e MoveCandidate) (from, to cluster.PeerID, ok bool) {
	sourceIndex := -1
	for _, id := range e.Holders {
		i := p.view.Position(id)
		if i < 0 || !p.loads[i].takesPart {
			continue
		}
		l := &p.loads[i]
		if surplus := l.storedBytes - l.goalBytes; surplus > 0 {
			// The peer gives the same share of each extent that is still to come, which spreads the moves.
			l.owedBytes += float64(e.Bytes) * min(1, float64(surplus)/float64(max(1, l.unscannedBytes)))
			if l.owedBytes >= l.giveThreshold*float64(e.Bytes) &&
				(sourceIndex < 0 || l.owedBytes > p.loads[sourceIndex].owedBytes) {
				sourceIndex = i
			}
		}
		l.unscannedBytes -= e.Bytes
	}
	if sourceIndex < 0 {
		return from, to, false
	}

	targetIndex := p.pickReceiver(e, sourceIndex)
	if targetIndex < 0 {
		return from, to, false
	}

	p.loads[sourceIndex].owedBytes -= float64(e.Bytes)
	p.loads[sourceIndex].storedBytes -= e.Bytes
	p.loads[targetIndex].storedBytes += e.Bytes
	return p.view.Peers[sourceIndex].ID, p.view.Peers[targetIndex].ID, true
}

// Undo cancels a move that was not carried out.
func (p *Plan) Undo(e MoveCandidate, from, to cluster.PeerID) {
	if i := p.view.Position(from); i >= 0 {
		p.loads[i].storedBytes += e.Bytes
	}
	if i := p.view.Position(to); i >= 0 {
		p.loads[i].storedBytes -= e.Bytes
	}
}

// pickReceiver returns the peer that is farthest below its goal among those that may get e from sourceIndex, or -1 if
// there is none.
func (p *Plan) pickReceiver(e MoveCandidate, sourceIndex int) int {
	source := &p.view.Peers[sourceIndex]
	otherHolders := slices.DeleteFunc(slices.Concat(e.Holders, e.Others),
		func(id cluster.PeerID) bool { return id == source.ID })
	overlapOf := p.checker.CrowdingFunc(e.Goal, otherHolders)
	sourceLoad := &p.loads[sourceIndex]
	sourceOverlap := overlapOf(&source.Member)
	sourceExcessAfter := sourceLoad.excess(sourceLoad.storedBytes - e.Bytes)

	best := -1
	bestExcess := 0.0
	bestOverlap := placement.FailureDomainOverlap(0)
	for i := range p.loads {
		l := &p.loads[i]
		peer := &p.view.Peers[i]
		if !l.takesPart || l.storedBytes >= l.goalBytes || l.storedBytes+e.Bytes > l.limitBytes ||
			l.excess(l.storedBytes+e.Bytes) > sourceExcessAfter {
			continue
		}
		if slices.Contains(e.Holders, peer.ID) || slices.Contains(e.Others, peer.ID) {
			continue
		}
		overlap := overlapOf(&peer.Member)
		if overlap.IsWorseThan(sourceOverlap) {
			continue
		}
		if excess := l.excess(l.storedBytes); best < 0 || overlap < bestOverlap ||
			(overlap == bestOverlap && excess < bestExcess) {
			best = i
			bestExcess = excess
			bestOverlap = overlap
		}
	}
	return best
}
