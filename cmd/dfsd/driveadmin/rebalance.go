package driveadmin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/balance"
	"dfs/fs/drive"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// RebalanceAdminService answers requests about balancing.
type RebalanceAdminService struct {
	Store *drive.MetaStore
	Jobs  *rewrite.Jobs
}

// Rebalance implements admin.RebalanceHandler.
func (s *RebalanceAdminService) Rebalance(ctx context.Context, verb string) (doc admin.Rebalance, err error) {
	switch verb {
	case admin.RebalanceStatus, admin.RebalancePlan:
	case admin.RebalanceStart:
		err = s.Jobs.StartBalancing(ctx)
	case admin.RebalanceStop:
		err = s.Jobs.StopBalancing(ctx)
	default:
		err = fault.New("rebalance", fault.Invalid, "%q: plan, start, status or stop", verb)
	}
	if err != nil {
		return doc, err
	}

	plan, err := s.Jobs.BalancePlan()
	if err != nil {
		return doc, err
	}
	doc.Balancing = s.Progress()
	doc.ApartPercent = 100 * plan.Spread()
	members := s.Jobs.Peers()

	if verb == admin.RebalancePlan {
		doc.LeftBytes = 0
		doc.Moves, err = s.previewMoves(ctx, plan, members)
		if err != nil {
			return doc, err
		}
		for _, m := range doc.Moves {
			doc.LeftBytes += m.Bytes
		}
		doc.SecondsLeft = s.Jobs.SecondsToMove(doc.LeftBytes)
	}

	for _, p := range members.Peers {
		if p.NoStore {
			continue
		}
		row := admin.RebalancePeer{
			Peer:          p.ID.String(),
			Name:          p.Name,
			CapacityBytes: p.Capacity,
			StoredBytes:   p.Stored,
			ThenBytes:     plan.Stored(p.ID),
		}
		row.FillPercent = percent(row.StoredBytes, p.Capacity)
		row.ThenPercent = percent(row.ThenBytes, p.Capacity)
		doc.Peers = append(doc.Peers, row)
	}
	slices.SortFunc(doc.Peers, func(x, y admin.RebalancePeer) int { return cmp.Compare(x.Name, y.Name) })
	return doc, nil
}

func percent(part, whole int64) float64 { return 100 * float64(part) / float64(max(1, whole)) }

// previewMoves returns the moves that a walk would make, with the sums for each peer.
func (s *RebalanceAdminService) previewMoves(
	ctx context.Context, plan *balance.Plan, members cluster.View,
) ([]admin.RebalanceMove, error) {
	name := func(id cluster.PeerID) string {
		if p := members.Find(id); p != nil {
			return p.Name
		}
		return id.Short()
	}

	movesByPair := map[[2]cluster.PeerID]*admin.RebalanceMove{}
	err := s.Jobs.Preview(ctx, plan, func(from, to cluster.PeerID, bytes int64) {
		m := movesByPair[[2]cluster.PeerID{from, to}]
		if m == nil {
			m = &admin.RebalanceMove{From: name(from), To: name(to)}
			movesByPair[[2]cluster.PeerID{from, to}] = m
		}
		m.Extents++
		m.Bytes += bytes
	})

	var moves []admin.RebalanceMove
	for _, m := range movesByPair {
		moves = append(moves, *m)
	}
	slices.SortFunc(moves, func(x, y admin.RebalanceMove) int {
		return cmp.Or(cmp.Compare(x.From, y.From), cmp.Compare(x.To, y.To))
	})
	return moves, err
}

// Progress returns the progress of balancing according to the log.
func (s *RebalanceAdminService) Progress() (status admin.Balancing) {
	progress, err := s.Jobs.Balancing()
	status.State = admin.BalancingIdle
	if err != nil {
		return status
	}

	status.MovedBytes = progress.Moved
	status.LeftBytes = progress.Left
	status.Note = progress.Note
	status.Began = timeOrNil(progress.Began)
	status.Ended = timeOrNil(progress.Ended)
	switch {
	case progress.Held:
		status.State = admin.BalancingStopped
		status.LeftBytes = 0
	case progress.IsRunning() && s.Store.Safety().Repairable.Extents > 0:
		status.State = admin.BalancingWaits
	case progress.IsRunning() || progress.Wanted:
		status.State = admin.BalancingRuns
	}
	if progress.IsRunning() && !progress.Held {
		status.SecondsLeft = s.Jobs.SecondsToMove(progress.Left)
	}
	return status
}

func timeOrNil(ns int64) *time.Time {
	if ns == 0 {
		return nil
	}
	t := time.Unix(0, ns).UTC()
	return &t
}
