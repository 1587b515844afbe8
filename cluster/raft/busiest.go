package raft

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A change takes the leader one round trip to the others, and any other peer one more to the leader. So the leadership
// moves to the peer that proposes more than all others together.
const (
	busyInterval     = 5 * time.Second // the proposals of this interval are compared
	busyProposalsMin = 20              // with fewer proposals in that time nobody is busy
	busyFactor       = 2               // how many times the proposals of all others the busiest peer must make
	// a peer keeps the leadership for this time, because each move stops the log for a moment
	busyTenureMin = time.Minute
	busyLagMax    = 64 // maximum entries that the next leader may lack
)

// busiestTracker decides when the leadership moves, and to whom. The zero value is ready for use.
type busiestTracker struct {
	term           uint64
	termStart      time.Duration             // begin of the term, as far as pickLeader knows
	proposalCounts map[cluster.PeerID]uint64 // proposals at the last check
}

// pickLeader compares the proposals since the last check. It returns the peer that should lead instead of this one. The
// given function reports whether a peer is fit to lead.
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

	m := status.Match[to]
	for _, id := range status.Voters {
		if id == to && m.Recent && m.Match+busyLagMax >= status.Commit && mayLead(to) {
			return to, true
		}
	}
	return cluster.PeerID{}, false
}

// FollowBusiest hands the leadership to the peer that proposes most, until ctx ends. The given function reports whether
// a peer is fit to lead.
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
