package redundancy

import (
	"slices"

	"dfs/cluster/balance"
	"dfs/net/cluster"
)

const walksMax = 8 // limit for one run

func (w *simulation) newBalancePlan() *balance.Plan {
	perPeerMax := int64(0)
	for _, e := range w.extents {
		perPeerMax += e.bytesPerHolder()
	}
	return balance.NewPlan(w.members, perPeerMax)
}

// checkFills starts balancing if the peers have been unequally full for long enough. It schedules the next check only
// if that can matter.
func (w *simulation) checkFills() {
	p := w.newBalancePlan()
	if w.balanceTrigger.Observe(w.time(), p.Spread(), w.residualSpread, balance.StartAfter) {
		w.balanceTrigger.Reset()
		w.walkCount = 0
		w.startBalanceWalk(p)
		return
	}
	if w.balanceTrigger.IsPending() && !w.checkScheduled {
		w.checkScheduled = true
		w.schedule(w.now+balance.StartAfter, func() {
			w.checkScheduled = false
			w.startNextCopy()
		})
	}
}

// startBalanceWalk shows all extents to a plan, and carries out the moves.
func (w *simulation) startBalanceWalk(p *balance.Plan) {
	w.balancePlan = p
	w.movesDone = 0
	w.walkCount++

	for _, e := range w.extents {
		if e.lost {
			continue
		}
		if !e.location.IsStriped() {
			w.planMove(e, balance.MoveCandidate{Bytes: e.bytes, Holders: e.location.Peers})
			continue
		}
		others := slices.Clone(e.location.Peers)
		for i := range e.location.Peers {
			candidate := balance.MoveCandidate{
				Bytes:   e.bytesPerHolder(),
				Holders: e.location.Peers[i : i+1 : i+1],
				Others:  others,
			}
			if to, ok := w.planMove(e, candidate); ok {
				others = append(others, to)
			}
		}
	}
	w.startNextCopy()
}

// fillGranularity is the difference in fill that is due to the size of simulated extents. Real extents are much
// smaller.
func (w *simulation) fillGranularity() float64 {
	if len(w.extents) == 0 {
		return 0
	}
	return 2 * float64(w.extents[len(w.extents)-1].bytesPerHolder()) / float64(w.Capacity)
}

func (w *simulation) planMove(e *simulatedExtent, candidate balance.MoveCandidate) (to cluster.PeerID, ok bool) {
	from, to, ok := w.balancePlan.Move(candidate)
	if ok {
		w.moves = append(w.moves, moveJob{e, from, to, candidate})
	}
	return to, ok
}

// finishBalanceWalk is called after a walk. It starts another one, unless all peers are equally full or nothing has
// moved.
func (w *simulation) finishBalanceWalk() {
	p := w.newBalancePlan()
	if p.Spread() > max(balance.StopSpread, w.fillGranularity()) && w.movesDone > 0 && w.walkCount < walksMax {
		w.startBalanceWalk(p)
		return
	}
	w.balancePlan = nil
	w.residualSpread = p.Spread()
	w.outcome.Rests++
}

// prepareMove returns how to move a replica or shard, and how many bytes that copies. It returns nil if the part can no
// longer move.
func (w *simulation) prepareMove(m moveJob) (bytes int64, apply func()) {
	canMove := func() bool {
		to := w.peer(m.to)
		return !m.extent.lost && m.extent.bytesPerHolder() == m.candidate.Bytes &&
			slices.Contains(m.extent.location.Peers, m.from) &&
			!slices.Contains(m.extent.location.Peers, m.to) && to != nil && to.State == cluster.Alive &&
			to.Seen == cluster.Alive
	}
	if !canMove() {
		return 0, nil
	}
	return m.candidate.Bytes, func() {
		if !canMove() {
			return
		}
		m.extent.location.Peers[slices.Index(m.extent.location.Peers, m.from)] = m.to
		w.addStored(m.from, -m.candidate.Bytes)
		w.addStored(m.to, m.candidate.Bytes)
		w.outcome.Traffic.Balanced += m.candidate.Bytes
		w.movesDone++
	}
}
