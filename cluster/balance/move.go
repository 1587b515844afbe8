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
	giver := -1
	for _, id := range e.Holders {
		i := p.view.Position(id)
		if i < 0 || !p.loads[i].takesPart {
			continue
		}
		l := &p.loads[i]
		if surplus := l.stored - l.goal; surplus > 0 {
			// The peer gives the same share of each extent that is still to come, which spreads the moves.
			l.credit += float64(e.Bytes) * min(1, float64(surplus)/float64(max(1, l.unseen)))
			if l.credit >= l.threshold*float64(e.Bytes) && (giver < 0 || l.credit > p.loads[giver].credit) {
				giver = i
			}
		}
		l.unseen -= e.Bytes
	}
	if giver < 0 {
		return from, to, false
	}

	taker := p.pickReceiver(e, giver)
	if taker < 0 {
		return from, to, false
	}

	p.loads[giver].credit -= float64(e.Bytes)
	p.loads[giver].stored -= e.Bytes
	p.loads[taker].stored += e.Bytes
	return p.view.Peers[giver].ID, p.view.Peers[taker].ID, true
}

// Undo cancels a move that was not carried out.
func (p *Plan) Undo(e MoveCandidate, from, to cluster.PeerID) {
	if i := p.view.Position(from); i >= 0 {
		p.loads[i].stored += e.Bytes
	}
	if i := p.view.Position(to); i >= 0 {
		p.loads[i].stored -= e.Bytes
	}
}

// pickReceiver returns the peer that is farthest below its goal among those that may get e from giver, or -1 if there
// is none.
func (p *Plan) pickReceiver(e MoveCandidate, giver int) int {
	source := &p.view.Peers[giver]
	remaining := slices.DeleteFunc(slices.Concat(e.Holders, e.Others),
		func(id cluster.PeerID) bool { return id == source.ID })
	crowding := p.judge.CrowdingFunc(e.Goal, remaining)
	from := &p.loads[giver]
	before := crowding(&source.Member)
	after := from.excess(from.stored - e.Bytes)

	best := -1
	bestExcess := 0.0
	bestCrowd := placement.FailureDomainOverlap(0)
	for i := range p.loads {
		l := &p.loads[i]
		peer := &p.view.Peers[i]
		if !l.takesPart || l.stored >= l.goal || l.stored+e.Bytes > l.limit || l.excess(l.stored+e.Bytes) > after {
			continue
		}
		if slices.Contains(e.Holders, peer.ID) || slices.Contains(e.Others, peer.ID) {
			continue
		}
		candidateCrowd := crowding(&peer.Member)
		if candidateCrowd.IsWorseThan(before) {
			continue
		}
		if excess := l.excess(l.stored); best < 0 || candidateCrowd < bestCrowd ||
			(candidateCrowd == bestCrowd && excess < bestExcess) {
			best = i
			bestExcess = excess
			bestCrowd = candidateCrowd
		}
	}
	return best
}
