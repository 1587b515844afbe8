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

// BadReplicaEvent is an event in the life of one bad replica.
type BadReplicaEvent struct {
	State  BadReplicaState
	Ino    meta.Ino
	Extent blockstore.ID
	Off    int64  // of the first bad block in the file
	Blocks uint32 // number of blocks that are bad, or were
}

// BadReplicaState is the state of a bad replica.
type BadReplicaState string

const (
	Rotten  BadReplicaState = "rotten"  // found: bytes or checksums are wrong
	Missing BadReplicaState = "missing" // found: blocks are missing
	Healed  BadReplicaState = "healed"  // the replica is good again
	Retired BadReplicaState = "retired" // this store accepts no bytes, so the replica is made elsewhere
	Damaged BadReplicaState = "damaged" // some blocks have no good replica, here or elsewhere
)

// HealStats is the number of findings of a LocalReplicaRepairer since it began.
type HealStats struct {
	Rotten, Missing, Healed, Retired uint64 // replicas
	Waiting                          int    // found and not healed yet
	Damaged                          int    // of those, the ones without a good replica anywhere
	UnreadableBytes                  int64  // this peer's share of the bytes in them that no peer can supply now
}

// noteRot records whether only a read can clear a suspect. Known rot stays so while its disk is away.
func (s *suspectExtent) updateRotState(health blockstore.ExtentHealth) {
	s.mayBeRotten = len(health.Bad) > 0 || s.reportedState == Rotten
	if s.mayBeRotten && s.reportedState == Missing {
		s.reportedState = Rotten
	}
}

// reportBadReplica reports a bad replica once.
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

// noteUnreadable records the blocks of a suspect that could not be fetched. Every holder lacks those in lostBlocks, and
// counts its share of them. The others are on peers that do not answer.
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

// countedByOthers reports whether e is parity, and the peers of all data shards are there to count their own losses.
func (rep *LocalReplicaRepairer) countedByDataShards(e extent.Extent) bool {
	l := e.Location
	if !l.IsStriped() || placement.ShardNumber(e.Span.Extent) < int(l.Data) {
		return false
	}
	alive := LivingPeers(rep.Members())
	return !slices.ContainsFunc(l.Peers[:l.Data], func(id cluster.PeerID) bool { return !slices.Contains(alive, id) })
}

// reportDamage notes that blocks are lost everywhere, and reports that once.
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

func (rep *LocalReplicaRepairer) emitEvent(
	s *suspectExtent, state BadReplicaState, pieces []meta.InodeExtentPair, bad blockset.Set,
) {
	if s.countedBefore || (s.inRecount && s.reportedState != Rotten) { // there may be millions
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
