package raft

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A change takes the leader one round trip to the others, and any other peer one more to the leader. So the leadership
// moves to a peer that proposes far more than all others together.
const (
	busyInterval     = 5 * time.Second // the proposals of this interval are compared
	busyProposalsMin = 20              // with fewer proposals in that time no peer is busy
	busyFactor       = 2               // the busiest peer must make this many times the proposals of all others
	busyTenureMin    = time.Minute     // a leader stays for this time, because each move stops the log for a moment
	busyLagMax       = 64              // the next leader may lack this many entries
)

// busiestTracker decides when the leadership moves, and to whom. The zero value is ready for use.
type busiestTracker struct {
	term           uint64
	termStart      time.Duration             // when pickLeader first saw the term
	proposalCounts map[cluster.PeerID]uint64 // Status.Proposed at the last check
}

// pickLeader returns the peer that should lead instead of this one, by the proposals since the last call. ok is false
// if the leadership should stay. mayLead reports whether a peer is fit to lead.
func (b *busiestTracker) pickLeader(
	now time.Duration, status Status, mayLead func(cluster.PeerID) bool,
) (to cluster.PeerID, ok bool) {
	if !status.Leading {
		*b = busiestTracker{}
		return to, false
	}

	oldCounts := b.proposalCounts
	if status.Term != b.term {
		b.term = status.Term
		b.termStart = now
		oldCounts = nil
	}
	b.proposalCounts = status.Proposed
	if oldCounts == nil || now-b.termStart < busyTenureMin || status.Joint {
		return to, false
	}

	var total, highest uint64
	for id, n := range status.Proposed {
		n -= oldCounts[id]
		total += n
		if n > highest {
			to = id
			highest = n
		}
	}
	if to == status.Self || highest < busyProposalsMin || highest < busyFactor*(total-highest) {
		return cluster.PeerID{}, false
	}

	// The log stands still during a transfer, so the successor must be a voter that answers and is nearly up to date.
	m := status.Match[to]
	for _, id := range status.Voters {
		if id == to && m.Recent && m.Match+busyLagMax >= status.Commit && mayLead(to) {
			return to, true
		}
	}
	return cluster.PeerID{}, false
}

// FollowBusiest hands the leadership to the peer that proposes most, again and again until ctx ends. mayLead reports
// whether a peer is fit to lead. The result is always nil.
func (g *Group) FollowBusiest(ctx context.Context, mayLead func(cluster.PeerID) bool) error {
	var tracker busiestTracker
	for clock.Sleep(ctx, busyInterval) {
		to, ok := tracker.pickLeader(g.options.Now(), g.Status(), mayLead)
		if !ok {
			continue
		}
		g.options.Log.Info("handing leadership over to the peer that writes most", "to", to.Short())
		if err := g.Transfer(ctx, to); err != nil && ctx.Err() == nil && fault.KindOf(err) != fault.NotLeader {
			g.options.Log.Info("leadership was not handed over", "err", err)
			tracker.termStart = g.options.Now() // a peer that did not take over is not asked again at once
		}
	}
	return nil
}
