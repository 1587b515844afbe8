package redundancy

import (
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/balance"
	"dfs/cluster/striping"
	"dfs/net/cluster"
)

// repairJob is an extent that lacks replicas or shards.
type repairJob struct {
	extent     *simulatedExtent
	spareParts int // how many more parts it can lose
}

// moveJob is a replica or shard that goes from one peer to another.
type moveJob struct {
	extent    *simulatedExtent
	from, to  cluster.PeerID
	candidate balance.MoveCandidate
}

// membersChanged is called when members have joined, left or changed.
func (w *simulation) membersChanged() {
	w.repairsOutdated = true
	w.startNextCopy()
}

// peerCounts reports whether the replicas and shards of a peer count.
func (w *simulation) peerCounts(id cluster.PeerID) bool {
	p := w.peer(id)
	return p != nil && p.Counts()
}

// partCounts returns how many replicas or shards of e count, and how many there should be. mustUnstripe reports that e
// is a stripe with more shards than there are members, so that it must become replicas again.
func (w *simulation) partCounts(e *simulatedExtent, members int) (have, want int, mustUnstripe bool) {
	for _, id := range e.location.Peers {
		if w.peerCounts(id) {
			have++
		}
	}
	if !e.location.IsStriped() {
		return have, min(placement.TargetCopies(w.Layout, members), members), false
	}
	return have, len(e.location.Peers), len(e.location.Peers) > members
}

// needsRepair reports whether e needs repair.
func (w *simulation) needsRepair(e *simulatedExtent, members int) bool {
	have, want, mustUnstripe := w.partCounts(e, members)
	return !e.lost && (have < want || mustUnstripe)
}

// listRepairs finds the extents that lack replicas or shards, the most endangered first.
func (w *simulation) listRepairs() {
	w.repairs = nil
	w.repairsOutdated = false
	w.stuckExtents = 0

	members := w.countingMembers()
	if tooFew := int(w.Layout.Data)+int(w.Layout.Parity) > members; tooFew != w.tooFewMembers {
		w.tooFewMembers = tooFew
		if tooFew && w.Layout.IsStriped() {
			w.logf("%d peers are too few for %d+%d shards: data becomes %d copies again, as far as there is room",
				members, w.Layout.Data, w.Layout.Parity, min(placement.TargetCopies(w.Layout, members), members))
		} else if !tooFew && w.Layout.IsStriped() {
			w.scheduleConvert(striping.WalkInterval)
		}
	}

	for _, e := range w.extents {
		if w.needsRepair(e, members) {
			have, _, _ := w.partCounts(e, members)
			w.repairs = append(w.repairs, repairJob{e, have - int(max(1, e.location.Data))})
		}
	}
	slices.SortStableFunc(w.repairs, func(a, b repairJob) int { return a.spareParts - b.spareParts })
}

// startNextCopy starts the next copy if none is running. Repair comes before balancing.
func (w *simulation) startNextCopy() {
	for !w.copyRunning {
		if w.repairsOutdated {
			w.listRepairs()
		}

		var bytes int64
		var apply func()
		switch {
		case len(w.repairs) > 0:
			e := w.repairs[0].extent
			w.repairs = w.repairs[1:]
			bytes, apply = w.prepareRepair(e)
			if apply == nil && w.needsRepair(e, w.countingMembers()) {
				w.stuckExtents++
			}
		case len(w.deathTimes) > 0 && w.allRepaired():
			for _, at := range w.deathTimes {
				w.outcome.Repairs = append(w.outcome.Repairs, w.now-at)
			}
			w.logf("all data has its copies again, %s after the first death", formatDuration(w.now-w.deathTimes[0]))
			w.deathTimes = nil
			continue
		case len(w.moves) > 0:
			m := w.moves[0]
			w.moves = w.moves[1:]
			bytes, apply = w.prepareMove(m)
		case w.balancePlan != nil:
			w.finishBalanceWalk()
			continue
		default:
			if w.stuckExtents > 0 || w.loggedStuckExtents > 0 {
				w.scheduleRetry()
			}
			w.checkFills()
			return
		}

		if apply == nil {
			continue
		}
		w.copyRunning = true
		w.schedule(w.now+time.Duration(float64(bytes)/float64(w.Rate)*float64(time.Second)), func() {
			w.copyRunning = false
			apply()
			w.startNextCopy()
		})
	}
}

// allRepaired reports whether the leader knows of all deaths and has nothing left to copy for them.
func (w *simulation) allRepaired() bool {
	for id := range w.diskLost {
		if p := w.peer(id); p != nil && p.State == cluster.Alive {
			return false
		}
	}
	return w.stuckExtents == 0
}

// scheduleRetry schedules another attempt for extents that found no space.
func (w *simulation) scheduleRetry() {
	if w.stuckExtents == 0 {
		w.logf("all extents have found room for their copies")
		w.loggedStuckExtents = 0
		return
	}
	if w.stuckExtents != w.loggedStuckExtents {
		w.logf("%d of %d extents find no room for all their copies", w.stuckExtents, len(w.extents))
		w.loggedStuckExtents = w.stuckExtents
	}
	if !w.retryScheduled {
		w.retryScheduled = true
		w.schedule(w.now+retryDelay, func() { w.retryScheduled = false; w.membersChanged() })
	}
}

// prepareRepair returns how to complete an extent, and how many bytes that copies. It returns nil if nothing can be
// done.
func (w *simulation) prepareRepair(e *simulatedExtent) (bytes int64, apply func()) {
	if !w.needsRepair(e, w.countingMembers()) {
		return 0, nil
	}

	have, want, mustUnstripe := w.partCounts(e, w.countingMembers())
	if mustUnstripe {
		return w.prepareUnstripe(e)
	}

	var currentHolders []cluster.PeerID
	for _, id := range e.location.Peers {
		if w.peer(id) != nil {
			currentHolders = append(currentHolders, id)
		}
	}

	newHolders, _, err := w.policy(w.Layout, currentHolders).Pick(placement.WithFreeReserve(w.members), want-have,
		blocksOf(e.bytesPerHolder()), e.location.Peers)
	if err != nil {
		return 0, nil
	}

	bytes = int64(len(newHolders)) * e.bytes // a shard is rebuilt from as many others as the data has
	striped := e.location.IsStriped()
	return bytes, func() {
		if e.lost || e.location.IsStriped() != striped { // it has become a stripe meanwhile
			return
		}
		for _, id := range newHolders {
			if !w.peerCounts(id) || slices.Contains(e.location.Peers, id) {
				w.repairsOutdated = true
				continue
			}
			w.addStored(id, e.bytesPerHolder())
			w.outcome.Traffic.Repaired += e.bytesPerHolder()
			w.replaceHolder(e, id)
		}
	}
}

// replaceHolder names a new holder of e. It replaces one that does not count: any such shard, or a replica that is lost
// or on a drained peer.
func (w *simulation) replaceHolder(e *simulatedExtent, id cluster.PeerID) {
	i := slices.IndexFunc(e.location.Peers, func(old cluster.PeerID) bool {
		p := w.peer(old)
		return p == nil || (!p.Counts() && (e.location.IsStriped() || w.diskLost[old] || p.State == cluster.Draining))
	})
	if i < 0 {
		e.location.Peers = append(e.location.Peers, id)
		return
	}
	w.addStored(e.location.Peers[i], -e.bytesPerHolder())
	e.location.Peers[i] = id
}

// prepareUnstripe turns an extent into replicas if its stripe has more shards than there are members.
func (w *simulation) prepareUnstripe(e *simulatedExtent) (bytes int64, apply func()) {
	want := min(placement.TargetCopies(w.Layout, w.countingMembers()), w.countingMembers())
	newHolders, _, err := w.policy(w.Layout, nil).Pick(placement.WithFreeReserve(w.members), want, blocksOf(e.bytes),
		nil)
	if err != nil || len(newHolders) < want {
		return 0, nil
	}
	return e.bytes, func() {
		if e.lost {
			return
		}
		for _, id := range e.location.Peers {
			w.addStored(id, -e.bytesPerHolder())
		}
		e.location = placement.ExtentLocation{Data: 1, Peers: newHolders}
		e.writtenAt = w.time()
		for _, id := range newHolders {
			w.addStored(id, e.bytes)
			w.outcome.Traffic.Repaired += e.bytes
		}
	}
}

// deleteSurplus deletes surplus replicas of peers that have returned.
func (w *simulation) deleteSurplus() {
	members := w.countingMembers()
	for _, e := range w.extents {
		have, want, _ := w.partCounts(e, members)
		if e.lost || e.location.IsStriped() || have <= want {
			continue
		}
		keepers, err := placement.ChooseKeepers(w.policy(w.Layout, nil), w.members, e.location.Peers, want)
		if err != nil {
			continue
		}
		for _, id := range e.location.Peers {
			if !slices.Contains(keepers, id) {
				w.addStored(id, -e.bytes)
			}
		}
		e.location.Peers = keepers
	}
	w.membersChanged()
}
