package repair

import (
	"context"
	"log/slog"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// BadReplicaEvent reports a change in the state of a bad replica.
type BadReplicaEvent struct {
	State  BadReplicaState
	Ino    meta.Ino
	Extent blockstore.ID
	Off    int64  // file offset of the first bad block
	Blocks uint32 // number of affected blocks
}

// BadReplicaState is the state of a bad replica.
type BadReplicaState string

const (
	Rotten  BadReplicaState = "rotten"  // data or checksums are corrupt
	Missing BadReplicaState = "missing" // blocks are missing from the store
	Healed  BadReplicaState = "healed"  // the replica is good again
	Retired BadReplicaState = "retired" // the store is full or read-only, so the replica moves elsewhere
	Damaged BadReplicaState = "damaged" // some blocks have no good replica, here or elsewhere
)

// HealStats counts the bad replicas that a LocalReplicaRepairer has found since it started.
type HealStats struct {
	Rotten, Missing, Healed, Retired uint64 // cumulative counts of replicas
	Waiting                          int    // found and not healed yet
	Damaged                          int    // subset of Waiting with no intact replica anywhere
	UnreadableBytes                  int64  // this peer's share of the bytes that no peer can serve now
}

// updateRotState records whether the suspect is corrupt rather than just missing. Only a successful read clears known
// corruption, so it persists while the disk is offline.
func (s *suspectExtent) updateRotState(health blockstore.ExtentHealth) {
	s.mayBeRotten = len(health.Bad) > 0 || s.reportedState == Rotten
	if s.mayBeRotten && s.reportedState == Missing {
		s.reportedState = Rotten
	}
}

// reportBadReplica counts and reports a bad replica, unless it has been reported before.
func (rep *LocalReplicaRepairer) reportBadReplica(
	s *suspectExtent, pieces []meta.InodeExtentPair, bad blockset.Set, health blockstore.ExtentHealth,
) {
	rep.mu.Lock()
	s.updateRotState(health)
	rep.mu.Unlock()
	if s.reportedState != "" {
		return
	}

	state := Missing
	if len(bad.Intersect(health.Bad)) > 0 {
		state = Rotten
	}
	rep.mu.Lock()
	s.reportedState = state
	if state == Rotten {
		rep.stats.Rotten++
	} else {
		rep.stats.Missing++
	}
	rep.mu.Unlock()
	rep.emitEvent(s, state, pieces, bad)
}

// noteUnreadable records the blocks of a suspect that could not be fetched. Every holder reports lostBlocks, so each
// counts only its share of them. unreachableBlocks are on peers that do not respond, and count in full.
func (rep *LocalReplicaRepairer) noteUnreadable(
	s *suspectExtent, e extent.Extent, bad, lostBlocks, unreachableBlocks blockset.Set,
) {
	if rep.countedByDataShards(e) {
		lostBlocks = nil
	}
	rep.mu.Lock()
	defer rep.mu.Unlock()
	s.lastBadBlocks = bad
	s.unreadableBytes = int64(lostBlocks.Len())*blockstore.Size/int64(len(e.Holders())) +
		int64(unreachableBlocks.Len())*blockstore.Size
}

// countedByDataShards reports whether e is a parity shard and the holders of all data shards are alive. Those holders
// then count the lost data themselves.
func (rep *LocalReplicaRepairer) countedByDataShards(e extent.Extent) bool {
	l := e.Location
	if !l.IsStriped() || placement.ShardNumber(e.Span.Extent) < int(l.Data) {
		return false
	}
	alive := LivingPeers(rep.Members())
	return !slices.ContainsFunc(l.Peers[:l.Data], func(id cluster.PeerID) bool { return !slices.Contains(alive, id) })
}

// reportDamage records blocks that are lost on all holders, and emits an event the first time.
func (rep *LocalReplicaRepairer) reportDamage(
	s *suspectExtent, pieces []meta.InodeExtentPair, lostBlocks blockset.Set,
) {
	var list []BadReplicaEvent
	for _, piece := range pieces {
		for _, r := range lostBlocks.Intersect(blocksOf(piece.Extent)) {
			list = append(list, BadReplicaEvent{
				State:  Damaged,
				Ino:    piece.Ino,
				Extent: s.id,
				Blocks: r.End - r.First,
				Off:    piece.Extent.Off + int64(r.First-piece.Extent.Span.First)*blockstore.Size,
			})
		}
	}

	rep.mu.Lock()
	isFirstReport := len(s.damageEvents) == 0
	s.damageEvents = list
	s.lossLastSeen = rep.now()
	if !slices.Equal(s.lostBlocks, lostBlocks) {
		s.lostBlocks = lostBlocks
		s.lossFirstSeen = s.lossLastSeen
	}
	rep.mu.Unlock()
	if isFirstReport {
		rep.emitEvent(s, Damaged, pieces, lostBlocks)
	}
}

// emitEvent logs a suspect's new state, and passes it to OnEvent.
func (rep *LocalReplicaRepairer) emitEvent(
	s *suspectExtent, state BadReplicaState, pieces []meta.InodeExtentPair, bad blockset.Set,
) {
	if s.countedBefore || (s.inRecount && s.reportedState != Rotten) { // a recount could emit millions of events
		return
	}

	event := BadReplicaEvent{State: state, Ino: s.ino, Extent: s.id, Blocks: bad.Len()}
	for _, piece := range pieces {
		if badInPiece := bad.Intersect(blocksOf(piece.Extent)); len(badInPiece) > 0 {
			event.Ino = piece.Ino
			event.Off = piece.Extent.Off + int64(badInPiece[0].First-piece.Extent.Span.First)*blockstore.Size
			break
		}
	}

	if rep.Log != nil {
		level := slog.LevelWarn
		switch state {
		case Healed, Retired:
			level = slog.LevelInfo
		case Damaged:
			level = slog.LevelError
		}
		rep.Log.Log(context.Background(), level, "replica: "+string(state),
			"ino", event.Ino, "extent", event.Extent, "offset", event.Off, "blocks", event.Blocks)
	}
	if rep.OnEvent != nil {
		rep.OnEvent(event)
	}
}
