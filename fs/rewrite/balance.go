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

// moveBatchBytes limits the data that is copied before it is synced and committed. With a rate limit, a batch is also
// at most one second's worth. This bounds the orphaned data that a failing leader leaves behind.
const moveBatchBytes = 32 << 20

// BalanceOptions configures one walk of Balance.
type BalanceOptions struct {
	// Plan chooses the moves and tracks their effect. If it is nil, the walk only updates the remaining references to
	// shared extents that have already moved.
	Plan *balance.Plan
	// Shared must be the same for all walks of a run. While it is Unfinished, another walk is needed.
	Shared *MovedSharedExtents
	// BeforeBatch is called before each batch of moves. It may block to pause the walk, or return an error to end it.
	BeforeBatch func(context.Context) error
	// OnMove is called for each extent that has moved.
	OnMove func(from, to cluster.PeerID, bytes int64)
	DryRun bool // only report the moves to OnMove
}

// MovedSharedExtents tracks the shared extents that have moved in this run. The other references to such an extent are
// switched without another copy, and the old peer deletes its replica only after the last one. The zero value is ready
// to use.
type MovedSharedExtents struct {
	movesByExtent map[blockstore.ID]*replicaMove // nil while the move is in progress
	// hasPendingRefs is set if the last walk moved a shared extent. It may have passed other references before the
	// move.
	hasPendingRefs bool
	// wasCleared is set if the last walk emptied a full table, so that more extents can move.
	wasCleared bool
}

// Unfinished reports whether some references may still point to the old replicas.
func (s *MovedSharedExtents) Unfinished() bool { return s.hasPendingRefs }

// beginMove reserves an extent for a move. It returns false if another reference is already moving the extent, or if
// the table is full.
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

// endMove records a successful move, or releases the reservation of a failed one.
func (s *MovedSharedExtents) endMove(m *replicaMove) {
	if m.Err != nil {
		delete(s.movesByExtent, m.Extent.Span.Extent)
		return
	}
	s.movesByExtent[m.Extent.Span.Extent] = m
	s.hasPendingRefs = true
}

// sharedMovesMax limits how many shared extents can move before their other references must be updated.
var sharedMovesMax = caps.New("shared extents that move", 1<<18, 3)

// priorMove returns the move that was made for another reference to record's extent, if record can use the same new
// replica.
func (s *MovedSharedExtents) priorMove(record meta.InodeExtentPair) (from, to cluster.PeerID, ok bool) {
	m := s.movesByExtent[record.Extent.Span.Extent]
	if m == nil || record.Ino == meta.Striped {
		return from, to, false
	}
	// The move copied only the shared blocks. The rest of the extent may belong to a single file.
	copied := m.Extent.Span
	span := record.Extent.Span
	holders := record.Extent.Location.Peers
	if span.First < copied.First || span.First+span.Count > copied.First+copied.Count {
		return from, to, false
	}
	return m.from, m.to, slices.Contains(holders, m.from) && !slices.Contains(holders, m.to)
}

// replicaMove is the move of one replica or shard to another peer.
type replicaMove struct {
	repair.CopyPlan
	from, to         cluster.PeerID
	candidate        balance.MoveCandidate
	isShared         bool       // other records refer to the same extent
	followsPriorMove bool       // the new replica exists already, so only the record changes
	isPacked         bool       // the piece is in a pack, and is moved by unpack
	file             meta.Inode // set if isPacked
}

// newHolders returns the peers of the replicas after the move.
func (m *replicaMove) newHolders() []cluster.PeerID {
	peers := slices.Clone(m.Extent.Location.Peers)
	peers[slices.Index(peers, m.from)] = m.to
	return peers
}

// Balance walks over all extents once and makes the moves that opts.Plan chooses. Each replica or shard is first copied
// and verified. Then an op replaces the old peer with the new one in the file map, and the old peer deletes its
// replica. So a move never reduces the number of replicas.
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

	if s := opts.Shared; !s.hasPendingRefs && sharedMovesMax.Full(len(s.movesByExtent)) { // all references are updated
		*s = MovedSharedExtents{wasCleared: true}
	}
	return ctx.Err()
}

// chooseMoves offers the next batch of extents to the plan, and returns the moves that it chooses.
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
	var lastStripe blockstore.ID      // the stripe that was seen last
	var shardTargets []cluster.PeerID // peers that are already chosen for a shard of lastStripe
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

	// A peer with pending deletions in an extent would delete its new replica too.
	moves = slices.DeleteFunc(moves, func(m *replicaMove) bool {
		cancelled := !m.followsPriorMove && !m.isPacked && slices.Contains(m.PendingDeleters, m.to)
		if cancelled {
			plan.Undo(m.candidate, m.from, m.to)
			delete(opts.Shared.movesByExtent, m.Extent.Span.Extent)
		}
		return cancelled
	})
	return moves, next, done, nil
}

// newMoveCandidate describes a record for balance.Plan.
func newMoveCandidate(v *meta.StateView, record meta.InodeExtentPair) (balance.MoveCandidate, error) {
	e := record.Extent
	candidate := balance.MoveCandidate{Bytes: e.Span.Bytes(), Holders: e.Holders()}
	if record.Ino == meta.Striped {
		candidate.Others = slices.Concat(e.Location.Peers, e.Location.Far)
		candidate.Goal = placement.Layout{}.GoalOf(e.Location)
		return candidate, nil
	}
	file, err := v.Stat(record.Ino)
	candidate.Goal = file.Layout.Goal()
	if err == nil && file.Layout.PolicyName() == placement.LocalFirst && len(candidate.Holders) > 0 {
		// The first replica is on the writer's machine, and must stay there.
		candidate.Others, candidate.Holders = candidate.Holders[:1], candidate.Holders[1:]
	}
	return candidate, err
}

// canMove reports whether a record can be moved. A store accepts only whole extents, and each extent only once. So the
// record must cover its whole extent, and the new peer must not have held any part of it for other records. A packed
// file without clones can move as well, because it is rewritten as a new extent.
func (rw *Rewriter) canMove(
	v *meta.StateView, counts *repair.PieceCountsByExtent, opts BalanceOptions, m *replicaMove,
) (bool, error) {
	if m.Ino == meta.Striped {
		return true, nil
	}
	var err error
	m.PieceCount, err = counts.Count(v, m.UnderReplicated)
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

// notePendingDeletes sets PendingDeleters in each move whose destination has yet to delete parts of the extent.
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
		if err := repair.FindPendingDeleters(v, id, plans); err != nil {
			return err
		}
	}
	return nil
}

// moveBatch copies, verifies and commits moves. An extent whose move fails stays where it is.
func (rw *Rewriter) moveBatch(ctx context.Context, opts BalanceOptions, moves []*replicaMove) {
	size := func(i int) int64 { return moves[i].candidate.Bytes }
	repair.ForEachSized(len(moves), size, func(i int) {
		if !moves[i].followsPriorMove {
			moves[i].Err = rw.copyToNewPeer(ctx, moves[i])
		}
	})

	// The old replica may be dropped only after the remaining ones, including the new one, have been verified.
	members := rw.repairOpts.Members()
	rw.repairer.CheckDrops(ctx, len(moves), func(i int) (*repair.CopyPlan, []*repair.DropRequest) {
		m := moves[i]
		if m.isPacked {
			return &m.CopyPlan, nil
		}
		leaving := []cluster.PeerID{m.from}
		remaining := append(repair.AvailablePeers(members, repair.Without(m.Extent.Holders(), leaving)), m.to)
		return &m.CopyPlan, []*repair.DropRequest{{Extent: m.Extent, Drop: leaving, Keep: remaining}}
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

// commitMoves replaces the old peer with the new one in the file maps, for each move that has not failed.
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
			m.NewExtents = []extent.Extent{next}
			plans = append(plans, &m.CopyPlan)
		}
	}

	repair.ForEachSized(len(shards), func(int) int64 { return 0 }, func(i int) {
		m := shards[i]
		_, m.Err = rw.repairOpts.Propose(ctx, meta.MoveShard{Shard: m.Extent.Span.Extent, From: m.from, To: m.to})
	})
	rw.repairer.CommitAll(ctx, plans)
}
