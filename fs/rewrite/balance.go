package rewrite

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/balance"
	"dfs/cluster/job"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/caps"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// moveBatchBytes is the most that is copied before it is synced and committed; with a limited rate it is what may be copied
// in a second. So this is also the most that a dying leader leaves unused on other peers.
const moveBatchBytes = 32 << 20

// BalanceOptions is one walk over all extents that evens out how full the peers are.
type BalanceOptions struct {
	// Plan decides what moves, and follows the moves. Without one, only the names of shared extents follow.
	Plan *balance.Plan
	// Shared is the same for all walks of a run. If it says so, there must be another one.
	Shared *MovedSharedExtents
	// BeforeBatch is called before each batch of moves. It returns once moving may go on, and an error if it must stop.
	BeforeBatch func(context.Context) error
	// OnMove is called for each extent that has moved.
	OnMove func(from, to cluster.PeerID, bytes int64)
	DryRun bool // decide only, and move nothing
}

// MovedSharedExtents remembers the extents that several files name, and that have moved in this run. The other names
// follow without a copy, and only then the old peer deletes its own. The zero value remembers nothing.
type MovedSharedExtents struct {
	movesByExtent map[blockstore.ID]*replicaMove // a nil one is about to move
	// some were moved in the last walk, which may have passed other names before
	hasPendingRefs bool
	// the last walk has emptied a full table, so further extents can move
	wasCleared bool
}

// Unfinished reports whether some names have yet to follow.
func (s *MovedSharedExtents) Unfinished() bool { return s.hasPendingRefs }

// beginMove notes that an extent is about to move. It returns false if it must stay: another name is about to move it
// elsewhere, or too many have moved.
func (s *MovedSharedExtents) beginMove(id blockstore.ID) bool {
	if s.movesByExtent == nil {
		s.movesByExtent = map[blockstore.ID]*replicaMove{}
	}
	if m, known := s.movesByExtent[id]; (known && m == nil) || (!known && sharedMovesMax.Full(len(s.movesByExtent))) {
		return false
	}
	s.movesByExtent[id] = nil
	return true
}

// endMove notes whether m has moved its extent.
func (s *MovedSharedExtents) endMove(m *replicaMove) {
	if m.Err != nil {
		delete(s.movesByExtent, m.Extent.Span.Extent)
		return
	}
	s.movesByExtent[m.Extent.Span.Extent] = m
	s.hasPendingRefs = true
}

// sharedMovesMax is how many shared extents move before their other names must follow.
var sharedMovesMax = caps.New("shared extents that move", 1<<18, 3)

// priorMove returns the move that another name of an extent has made, if record can do the same.
func (s *MovedSharedExtents) priorMove(record meta.InodeExtentPair) (from, to cluster.PeerID, ok bool) {
	m := s.movesByExtent[record.Extent.Span.Extent]
	if m == nil || record.Ino == meta.Striped {
		return from, to, false
	}
	// The move has copied the blocks that are shared. The rest of the extent may belong to one file alone.
	copied := m.Extent.Span
	span := record.Extent.Span
	holders := record.Extent.Location.Peers
	if span.First < copied.First || span.First+span.Count > copied.First+copied.Count {
		return from, to, false
	}
	return m.from, m.to, slices.Contains(holders, m.from) && !slices.Contains(holders, m.to)
}

// replicaMove is an extent of which one replica or shard goes from one peer to another.
type replicaMove struct {
	repair.CopyPlan
	from, to         cluster.PeerID
	candidate        balance.MoveCandidate
	isShared         bool       // other records name it, too
	followsPriorMove bool       // another record has moved already, so that there is a replica
	isPacked         bool       // it is a piece of a pack, and moves by unpack
	file             meta.Inode // of a packed piece
}

// newHolders returns the peers of the replicas after the move.
func (m *replicaMove) newHolders() []cluster.PeerID {
	peers := slices.Clone(m.Extent.Location.Peers)
	peers[slices.Index(peers, m.from)] = m.to
	return peers
}

// Balance walks over all extents once and moves what opts.Plan says. A replica or shard is copied, and then passes
// the drop check. Then an op replaces the old peer with the new one in the map, and the old peer deletes its copy.
// So the number of copies never drops during a move.
func (rw *Rewriter) Balance(ctx context.Context, opts BalanceOptions) error {
	var pos meta.ExtentScanCursor
	opts.Shared.hasPendingRefs = false
	opts.Shared.wasCleared = false
	for done := false; !done; {
		began := time.Now()
		moves, next, last, err := rw.chooseMoves(opts, pos)
		if err != nil {
			return err
		}
		pos = next
		done = last

		if opts.DryRun {
			for _, m := range moves {
				opts.OnMove(m.from, m.to, m.candidate.Bytes)
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			continue
		}

		if err := job.Throttle(ctx, began); err != nil {
			return err
		}
		for len(moves) > 0 {
			if err := opts.BeforeBatch(ctx); err != nil {
				return err
			}

			n := 0
			limit := int64(moveBatchBytes)
			if rw.repairOpts.Rate > 0 {
				limit = min(limit, rw.repairOpts.Rate)
			}
			for bytes := int64(0); n < len(moves) && bytes < limit; n++ {
				bytes += moves[n].candidate.Bytes
			}

			rw.moveBatch(ctx, opts, moves[:n])
			moves = moves[n:]
		}
	}

	if s := opts.Shared; !s.hasPendingRefs && sharedMovesMax.Full(len(s.movesByExtent)) { // all names have followed
		*s = MovedSharedExtents{wasCleared: true}
	}
	return ctx.Err()
}

// chooseMoves shows the next extents to a plan and returns what moves.
func (rw *Rewriter) chooseMoves(
	opts BalanceOptions, pos meta.ExtentScanCursor,
) (moves []*replicaMove, next meta.ExtentScanCursor, done bool, err error) {
	plan := opts.Plan
	v, err := rw.repairOpts.View()
	if err != nil {
		return nil, pos, false, err
	}
	defer v.Close()
	list, next, done, err := v.Replicas(cluster.PeerID{}, pos, repair.WalkStep)
	if err != nil {
		return nil, pos, false, err
	}

	var counts repair.PieceCountsByExtent
	var lastStripe blockstore.ID      // that was seen last, and
	var shardTargets []cluster.PeerID // peers that get a shard of it
	for _, record := range list {
		m := &replicaMove{CopyPlan: repair.CopyPlan{UnderReplicated: meta.UnderReplicated{
			Ino:    record.Ino,
			Extent: record.Extent,
		}}}
		m.from, m.to, m.followsPriorMove = opts.Shared.priorMove(record)
		if m.followsPriorMove {
			moves = append(moves, m)
			continue
		}

		if plan == nil {
			continue
		}
		m.candidate, err = newMoveCandidate(v, record)
		if err != nil {
			return nil, pos, false, err
		}

		if id := placement.ShardOf(record.Extent.Span.Extent, 0); record.Ino == meta.Striped {
			if id != lastStripe {
				lastStripe = id
				shardTargets = nil
			}
			m.candidate.Others = slices.Concat(m.candidate.Others, shardTargets)
		}

		var ok bool
		m.from, m.to, ok = plan.Move(m.candidate)
		if !ok {
			continue
		}

		if ok, err = rw.canMove(v, &counts, opts, m); err != nil {
			return nil, pos, false, err
		}
		if !ok {
			plan.Undo(m.candidate, m.from, m.to)
			continue
		}
		moves = append(moves, m)
		shardTargets = append(shardTargets, m.to)
	}

	if err := rw.notePendingDeletes(v, moves); err != nil {
		return nil, pos, false, err
	}

	// A peer that must still delete parts of an extent would delete its new copy too.
	moves = slices.DeleteFunc(moves, func(m *replicaMove) bool {
		cancelled := !m.followsPriorMove && !m.isPacked && slices.Contains(m.Dropping, m.to)
		if cancelled {
			plan.Undo(m.candidate, m.from, m.to)
			delete(opts.Shared.movesByExtent, m.Extent.Span.Extent)
		}
		return cancelled
	})
	return moves, next, done, nil
}

// newMoveCandidate returns an extent as a plan wants it.
func newMoveCandidate(v *meta.StateView, record meta.InodeExtentPair) (balance.MoveCandidate, error) {
	e := record.Extent
	candidate := balance.MoveCandidate{Bytes: e.Span.Bytes(), Holders: e.Holders()}
	if record.Ino == meta.Striped {
		candidate.Others, candidate.Goal = slices.Concat(e.Location.Peers, e.Location.Far),
			placement.Layout{}.GoalOf(e.Location)
		return candidate, nil
	}
	file, err := v.Stat(record.Ino)
	candidate.Goal = file.Layout.Goal()
	if err == nil && file.Layout.PolicyName() == placement.LocalFirst && len(candidate.Holders) > 0 {
		// The first one is on the writer's machine.
		candidate.Others, candidate.Holders = candidate.Holders[:1], candidate.Holders[1:]
	}
	return candidate, err
}

// canMove reports whether a record of the map can be moved. A store accepts only whole extents, and each extent only
// once. So the record must cover its whole extent, and the new peer must never have had a part of that extent for other
// records. A file in a pack that has no clones also counts as whole, because the move writes it as a new extent.
func (rw *Rewriter) canMove(
	v *meta.StateView, counts *repair.PieceCountsByExtent, opts BalanceOptions, m *replicaMove,
) (bool, error) {
	if m.Ino == meta.Striped {
		return true, nil
	}
	var err error
	m.Pieces, err = counts.Count(v, m.UnderReplicated)
	if err != nil {
		return false, err
	}

	shared, err := v.Shared(m.Extent.Span.Extent)
	if err == nil && len(shared) > 0 && !m.CopyPlan.CoversExtent(shared) {
		m.isPacked, err = v.AloneInPack(m.Extent)
		if m.isPacked && err == nil {
			m.file, err = v.Stat(m.Ino)
		}
		return m.isPacked, err
	}

	m.isShared = len(shared) > 0
	if err != nil || !m.CopyPlan.CoversExtent(shared) || slices.Contains(repair.PeersOf(shared), m.to) {
		return false, err
	}
	return !m.isShared || opts.Shared.beginMove(m.Extent.Span.Extent), nil
}

// notePendingDeletes notes which of the peers that are to get an extent must still delete parts of it.
func (rw *Rewriter) notePendingDeletes(v *meta.StateView, moves []*replicaMove) error {
	byPeer := map[cluster.PeerID]map[blockstore.ID][]*repair.CopyPlan{}
	for _, m := range moves {
		if byPeer[m.to] == nil {
			byPeer[m.to] = map[blockstore.ID][]*repair.CopyPlan{}
		}
		id := m.Extent.Span.Extent
		byPeer[m.to][id] = append(byPeer[m.to][id], &m.CopyPlan)
	}
	for id, plans := range byPeer {
		if err := repair.FindDropping(v, id, plans); err != nil {
			return err
		}
	}
	return nil
}

// moveBatch carries out moves. An extent whose move fails stays where it is.
func (rw *Rewriter) moveBatch(ctx context.Context, opts BalanceOptions, moves []*replicaMove) {
	size := func(i int) int64 { return moves[i].candidate.Bytes }
	repair.ForEachSized(len(moves), size, func(i int) {
		if !moves[i].followsPriorMove {
			moves[i].Err = rw.copyToNewPeer(ctx, moves[i])
		}
	})

	// The old copy may go only when the remaining ones, including the new one, have been verified.
	members := rw.repairOpts.Members()
	rw.repairer.CheckDrops(ctx, len(moves), func(i int) (*repair.CopyPlan, []*repair.DropRequest) {
		m := moves[i]
		if m.isPacked {
			return &m.CopyPlan, nil
		}
		leaving := []cluster.PeerID{m.from}
		remaining := append(repair.AvailablePeers(members, repair.Without(m.Extent.Holders(), leaving)), m.to)
		return &m.CopyPlan, []*repair.DropRequest{{Extent: m.Extent, Going: leaving, Stay: remaining}}
	})

	rw.commitMoves(ctx, moves)

	for _, m := range moves {
		if m.isShared {
			opts.Shared.endMove(m)
		}
		if m.Err == nil && !m.followsPriorMove {
			opts.OnMove(m.from, m.to, m.candidate.Bytes)
		}
		if m.Err == nil || m.followsPriorMove {
			continue
		}

		opts.Plan.Undo(m.candidate, m.from, m.to)
		if !errors.Is(m.Err, fault.Conflict) && ctx.Err() == nil {
			rw.repairOpts.Log.Debug("an extent was not moved", "extent", m.Extent.Span.Extent, "from", m.from.Short(),
				"to", m.to.Short(), "err", m.Err)
		}
	}
}

// copyToNewPeer copies the extent of m to its new peer.
func (rw *Rewriter) copyToNewPeer(ctx context.Context, m *replicaMove) error {
	if err := rw.moveRate.Wait(ctx, m.candidate.Bytes); err != nil {
		return err
	}
	members := rw.repairOpts.Members()
	if p := members.Find(m.to); p == nil || p.State != cluster.Alive || !p.Available() || p.InMaintenance {
		return fault.New("balance", fault.Unreachable, "%s takes nothing any more", m.to.Short())
	}
	if m.isPacked {
		return rw.unpack(ctx, m)
	}
	note := blockstore.ExtentOwner{Ino: uint64(m.Ino), Off: m.Extent.Off, Time: time.Now().UnixNano()}
	return rw.repairOpts.Pool.Copy(ctx, m.Extent.Span, note, m.Extent.Location, m.to)
}

// commitMoves names the new peers instead of the old ones, for the moves that have not failed.
func (rw *Rewriter) commitMoves(ctx context.Context, moves []*replicaMove) {
	var shards []*replicaMove
	var plans []*repair.CopyPlan
	for _, m := range moves {
		switch {
		case m.Err != nil:
		case m.isPacked:
			plans = append(plans, &m.CopyPlan)
		case m.Ino == meta.Striped:
			shards = append(shards, m)
		default:
			next := m.Extent
			next.Location.Peers = m.newHolders()
			m.Next = []extent.Extent{next}
			plans = append(plans, &m.CopyPlan)
		}
	}

	repair.ForEachSized(len(shards), func(int) int64 { return 0 }, func(i int) {
		m := shards[i]
		_, m.Err = rw.repairOpts.Propose(ctx, meta.MoveShard{Shard: m.Extent.Span.Extent, From: m.from, To: m.to})
	})
	rw.repairer.CommitAll(ctx, plans)
}
