package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/balance"
	"dfs/cluster/fault"
	"dfs/cluster/state"
	"dfs/fs/rewrite"
)

var _ admin.Balancer = (*balancer)(nil)

// Rebalance implements admin.Balancer.
func (b *balancer) Rebalance(ctx context.Context, verb string) (r admin.Rebalance, err error) {
	switch verb {
	case admin.RebalanceStatus, admin.RebalancePlan:
	case admin.RebalanceStart:
		known, err := b.known()
		if err == nil && (known.Held || !known.Runs()) {
			err = b.propose(ctx, state.SetBalancing{Mask: state.SetWanted, Balancing: state.Balancing{Wanted: true}})
		}
		if err != nil {
			return r, err
		}
	case admin.RebalanceStop:
		err := b.propose(ctx, state.SetBalancing{Mask: state.SetWanted, Balancing: state.Balancing{Held: true}})
		if err != nil {
			return r, err
		}
	default:
		return r, fault.New("rebalance", fault.Invalid, "%q: plan, start, status or stop", verb)
	}
	plan, err := b.plan()
	if err != nil {
		return r, err
	}
	r.Balancing, r.ApartPercent = b.status(), 100*plan.Spread()
	members := b.peers()
	if verb == admin.RebalancePlan {
		r.LeftBytes = 0
		if r.Moves, err = b.preview(ctx, plan, members); err != nil {
			return r, err
		}
		for _, m := range r.Moves {
			r.LeftBytes += m.Bytes
		}
		r.SecondsLeft = b.secondsFor(r.LeftBytes)
	}
	for _, p := range members.Peers {
		row := admin.RebalancePeer{Peer: p.ID.String(), Name: p.Name, CapacityBytes: p.Capacity,
			StoredBytes: p.Stored, ThenBytes: plan.Stored(p.ID)}
		row.FillPercent, row.ThenPercent = percent(row.StoredBytes, p.Capacity), percent(row.ThenBytes, p.Capacity)
		r.Peers = append(r.Peers, row)
	}
	slices.SortFunc(r.Peers, func(x, y admin.RebalancePeer) int { return cmp.Compare(x.Name, y.Name) })
	return r, nil
}

func percent(part, whole int64) float64 { return 100 * float64(part) / float64(max(1, whole)) }

// preview returns the moves that a walk would make, with the sums for each peer.
func (b *balancer) preview(
	ctx context.Context, plan *balance.Plan, members cluster.View,
) ([]admin.RebalanceMove, error) {
	name := func(id cluster.PeerID) string {
		if p := members.Find(id); p != nil {
			return p.Name
		}
		return id.Short()
	}
	sums := map[[2]cluster.PeerID]*admin.RebalanceMove{}
	look := rewrite.Balancing{Plan: plan, Shared: &rewrite.Shared{}, Look: true}
	look.Moved = func(from, to cluster.PeerID, bytes int64) {
		m := sums[[2]cluster.PeerID{from, to}]
		if m == nil {
			m = &admin.RebalanceMove{From: name(from), To: name(to)}
			sums[[2]cluster.PeerID{from, to}] = m
		}
		m.Extents++
		m.Bytes += bytes
	}
	err := b.rewriter.Balance(ctx, look)
	var moves []admin.RebalanceMove
	for _, m := range sums {
		moves = append(moves, *m)
	}
	slices.SortFunc(moves, func(x, y admin.RebalanceMove) int {
		return cmp.Or(cmp.Compare(x.From, y.From), cmp.Compare(x.To, y.To))
	})
	return moves, err
}

// status returns the progress of balancing according to the log.
func (b *balancer) status() (s admin.Balancing) {
	known, err := b.known()
	s.State = admin.BalancingIdle
	if err != nil {
		return s
	}
	s.MovedBytes, s.LeftBytes, s.Note = known.Moved, known.Left, known.Note
	s.Began, s.Ended = moment(known.Began), moment(known.Ended)
	switch {
	case known.Held:
		s.State, s.LeftBytes = admin.BalancingStopped, 0
	case known.Runs() && b.store.Safety().Repairable.Extents > 0:
		s.State = admin.BalancingWaits
	case known.Runs() || known.Wanted:
		s.State = admin.BalancingRuns
	}
	if known.Runs() && !known.Held {
		s.SecondsLeft = b.secondsFor(known.Left)
	}
	return s
}

func moment(ns int64) *time.Time {
	if ns == 0 {
		return nil
	}
	t := time.Unix(0, ns).UTC()
	return &t
}

// steadyRun is the minimal duration of a run from which the rate can be computed, because each run ends with a check of
// the result.
const steadyRun = 2 * balanceSettle

// secondsFor returns how long it takes to move that many bytes. It uses the rate of this run or the last one, or else
// the highest allowed rate. It returns nil if the time is unknown.
func (b *balancer) secondsFor(bytes int64) *float64 {
	rate := float64(b.rate)
	if known, err := b.known(); err == nil && known.Moved > 0 {
		ended := cmp.Or(known.Ended, time.Now().UnixNano())
		if took := time.Duration(ended - known.Began); took >= steadyRun || known.Runs() && took > 0 {
			rate = float64(known.Moved) / took.Seconds()
		}
	}
	if rate <= 0 {
		return nil
	}
	seconds := float64(bytes) / rate
	return &seconds
}
