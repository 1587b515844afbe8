package trash

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/datadir"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
)

const (
	evictionRequestTTL = 10 * time.Second // a RequestTrashEviction counts for this time
	// metadataSlackBytes is freed beyond the room that new names need. A disk gets that room only by a compaction, so
	// nothing more goes for it during metadataFullPause, unless checkMetadataPause ends that.
	metadataSlackBytes = 8 << 20
	metadataFullPause  = 5 * time.Minute
	// excessSlack takes its place for excess versions. So full a disk may get little of a small deletion.
	excessSlack = 256 << 20
)

const extentBytes = blockstore.MaxBlocks * blockstore.Size

// A store gets room only from segments of which a tenth is dead, and that takes seconds. So a peer frees a batch for a
// waiting write. The batch doubles if writes wait again within streakWindow. Shares are parts of the peer's capacity.
const (
	firstBatchShare, firstBatchMax = 160, 128 << 20
	batchShare, batchMax           = 10, 8 << 30
	streakWindow                   = 10 * time.Minute
	streakMax                      = 8
)

// batchBytes returns the room that p makes after streak batches in a row.
func batchBytes(p *cluster.Peer, streak int) int64 {
	first := min(max(p.Capacity/firstBatchShare, extentBytes), firstBatchMax)
	return min(first<<streak, max(p.Capacity/batchShare, 4*extentBytes), batchMax)
}

// predictedFreedSpace describes the drive after some deletions.
type predictedFreedSpace struct {
	freed   map[cluster.PeerID]int64
	missing []placement.RepairSpaceDemand
}

// afterRepair returns the members once repair has used the freed room, and the data for which it had none.
func (s predictedFreedSpace) afterRepair(members cluster.View) (cluster.View, []placement.RepairSpaceDemand) {
	members.Peers = slices.Clone(members.Peers)
	for i := range members.Peers {
		members.Peers[i].Stored -= s.freed[members.Peers[i].ID]
	}
	return placement.SimulateRepair(members, s.missing)
}

// enoughSpacePredicate reports whether an outcome is good enough.
type enoughSpacePredicate func(predictedFreedSpace) bool

// roomNeed is something that waits for room. If its goal cannot be reached, nothing goes.
type roomNeed struct {
	goal enoughSpacePredicate
	// the first of these that can be reached is pursued instead, but none is worth a snapshot
	preferredGoals []enoughSpacePredicate
	forMetadata    bool
	forCopies      bool                   // of a repair or a drain
	write          *meta.WriteSpaceDemand // of a write
}

// pendingNeeds returns all that waits for room, the most urgent first. A full peer alone is no need.
func (pg *Purger) pendingNeeds(members cluster.View) (list []roomNeed) {
	refused := func(p cluster.Peer) bool { return p.Available() && p.Waits&cluster.MetadataWaits != 0 }
	if pg.needsMetadataRoom() && slices.ContainsFunc(members.Peers, refused) {
		list = append(list, roomNeed{forMetadata: true, goal: func(o predictedFreedSpace) bool {
			return metadataShortfall(members, o.freed) <= 0
		}})
	}

	if pg.stepStart-pg.lastBatchAt > streakWindow {
		pg.batchStreak = 0
	}

	smallFirst := func(a, b meta.WriteSpaceDemand) int {
		return cmp.Or(cmp.Compare(b.Loan, a.Loan), cmp.Compare(a.Layout.Unit(), b.Layout.Unit()))
	}
	for _, w := range slices.SortedFunc(maps.Keys(pg.evictionRequests), smallFirst) {
		if n := needOfWrite(placement.WithOverdraft(members, w.Loan), w.Layout,
			pg.batchStreak); n.goal(predictedFreedSpace{}) {
			delete(pg.evictionRequests, w) // if another write takes the room, it asks again
		} else {
			n.write = &w
			list = append(list, n)
		}
	}

	if pg.Stuck() && isSettled(members) { // otherwise the shortage may end by itself
		list = append(list, needOfRepair(members))
	}

	for _, p := range members.Peers {
		if p.Waits&cluster.DiskRemovalWaits != 0 && placement.IsRoomKnown(&p) && placement.Room(&p) < 0 {
			list = append(list, needOfDiskRemoval(p))
		}
	}
	return list
}

// isSettled reports whether all near members that store are there, with all their disks, and have checked them.
func isSettled(members cluster.View) bool {
	return !slices.ContainsFunc(placement.WithoutFar(members).Peers, func(p cluster.Peer) bool {
		return p.Counts() && (!placement.IsRoomKnown(&p) || p.Surveying)
	})
}

// isFull reports whether too few peers have some room for the copies of w.
func isFull(members cluster.View, w placement.Layout, room func(*cluster.Peer) int64) bool {
	return placement.IsFull(&members, w, func(p *cluster.Peer) bool {
		return placement.IsRoomKnown(p) && placement.Room(p) < room(p)
	})
}

// notFullGoal is the goal that the drive is not full. Room that repair would take at once does not count.
func notFullGoal(members cluster.View, layout placement.Layout, room func(*cluster.Peer) int64) enoughSpacePredicate {
	return func(o predictedFreedSpace) bool {
		after, _ := o.afterRepair(members)
		return !isFull(after, layout, room)
	}
}

// needOfWrite is that of a waiting write with the size of the layout's unit. It asks the peers that lack this room for
// a batch, and then for ever less.
func needOfWrite(members cluster.View, layout placement.Layout, streak int) roomNeed {
	bytes := int64(layout.Unit()) * blockstore.Size
	upTo := func(limit int64) enoughSpacePredicate {
		return notFullGoal(members, layout, func(p *cluster.Peer) int64 {
			if placement.Room(members.Find(p.ID)) >= bytes {
				return bytes
			}
			return min(batchBytes(p, streak), limit)
		})
	}

	n := roomNeed{goal: upTo(bytes)}
	for limit := int64(batchMax); limit > bytes; limit /= 2 {
		n.preferredGoals = append(n.preferredGoals, upTo(limit))
	}
	return n
}

// needOfRepair is that of a repair or a drain. All missing copies must fit. Moves that only spread copies can wait.
func needOfRepair(members cluster.View) roomNeed {
	return roomNeed{forCopies: true, goal: func(o predictedFreedSpace) bool {
		_, left := o.afterRepair(members)
		return !slices.ContainsFunc(left, func(m placement.RepairSpaceDemand) bool { return !m.Crowded })
	}}
}

// needOfDiskRemoval is that of a peer that empties a disk. Its report leaves that disk out, but counts the disk's data.
func needOfDiskRemoval(p cluster.Peer) roomNeed {
	room := func(bytes int64) enoughSpacePredicate {
		return func(o predictedFreedSpace) bool { return placement.Room(&p)+o.freed[p.ID] >= bytes }
	}
	return roomNeed{goal: room(0), preferredGoals: []enoughSpacePredicate{room(extentBytes)}}
}

// reclaimGracePeriod is the pause after a deletion for new names, in which its room may still be coming.
type reclaimGracePeriod struct {
	until          time.Duration // by the clock Running
	maxSnapshots   int           // the most that the drive has had since
	minTrashBlocks uint64        // the fewest that the trash has had since
}

// checkMetadataPause ends that pause if the room has come, or if somebody has made more by removing snapshots or files.
func (pg *Purger) checkMetadataPause(v *meta.StateView, t meta.TrashState) error {
	pause := &pg.metadataPause
	if pg.stepStart >= pause.until {
		return nil
	}
	snapshots, err := v.Snapshots()
	if err != nil {
		return err
	}

	pause.maxSnapshots = max(pause.maxSnapshots, len(snapshots))
	pause.minTrashBlocks = min(pause.minTrashBlocks, t.Blocks)
	if !pg.Cramped() || len(snapshots) < pause.maxSnapshots ||
		inBytes(t.Blocks-pause.minTrashBlocks) >= metadataSlackBytes {
		pause.until = 0
		pg.pausedUntil = 0
	}
	return nil
}

func (pg *Purger) needsMetadataRoom() bool {
	return pg.Cramped() && pg.stepStart >= pg.metadataPause.until
}

// metadataShortfall returns how many bytes a majority of the voters lacks on the disks of their metadata, after they
// have freed some blocks.
func metadataShortfall(members cluster.View, freed map[cluster.PeerID]int64) int64 {
	var shortfalls []int64
	for _, p := range members.Peers {
		shortfall := datadir.GrowReserve + metadataSlackBytes - p.StateFree
		if p.StateFree == 0 {
			shortfall = 0
		} else if placement.IsRoomKnown(&p) && placement.Room(&p) <= 0 { // otherwise it has its blocks on further disks
			shortfall -= freed[p.ID]
		}
		if p.Voter {
			shortfalls = append(shortfalls, shortfall)
		}
	}

	slices.Sort(shortfalls)
	return append(shortfalls, 0)[len(shortfalls)/2]
}

// trackEvictionRequests follows the RequestTrashEviction ops.
func (pg *Purger) trackEvictionRequests(t meta.TrashState, now time.Time) {
	// A new leader cannot tell a recent op from an old one, except by the proposer's clock.
	recent := pg.evictionRequests != nil || now.Sub(time.Unix(0, int64(t.WantedAt))).Abs() < clock.SkewMax
	if pg.evictionRequests == nil {
		pg.evictionRequests = map[meta.WriteSpaceDemand]time.Duration{}
	}
	if t.WantedAt != pg.lastRequestAt && recent {
		pg.evictionRequests[meta.WriteSpaceDemand{Layout: t.Wanted, Loan: t.WantedLoan}] = pg.stepStart
	}
	pg.lastRequestAt = t.WantedAt
	maps.DeleteFunc(pg.evictionRequests, func(_ meta.WriteSpaceDemand, at time.Duration) bool {
		return pg.stepStart-at >= evictionRequestTTL
	})
}
