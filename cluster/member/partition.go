package member

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/raft"
	"dfs/cluster/roster"
	"dfs/cluster/voters"
	"dfs/net/cluster"
)

// handOverAfter is how long a member and this leader must have been unreachable for each other before the leader hands
// over. A peer that has just come back will be reached in a moment.
const handOverAfter = time.Second

// handOverCooldown is how long a peer that has handed over, and leads again, keeps the leadership, so that it settles
// whatever the peers report.
const handOverCooldown = 10 * time.Second

// countMissed counts for countMisses, with a view and a test for silence. A firewall may let gossip pass but no links.
func countMissed(v cluster.View, silent func(cluster.PeerID) bool) (count uint64) {
	for _, p := range v.Peers {
		if p.ID != v.Self && (p.Seen == cluster.Suspect || (p.Seen == cluster.Alive && silent(p.ID))) {
			count++
		}
	}
	return count
}

// handOver gives the leadership to a voter that misses fewer members, if this peer cannot lead some member.
func (l *LeaderDuties) handOver(ctx context.Context) error {
	st := l.State.Group.Status()
	if !st.Leading || st.Joint {
		return nil
	}

	now := time.Now()
	to, ok := l.pickNextLeader(st, l.Roster.AllHints(), func(id cluster.PeerID) bool {
		return roster.LacksDirectLink(l.Net, id)
	},
		now)
	if !ok {
		return nil
	}

	l.handedOverAt = now
	l.Log.Info("handing leadership over: another voter reaches members that this peer does not", "to", to.Short())
	return l.State.Group.Transfer(ctx, to)
}

// pickNextLeader decides whether to hand over, and to whom. It remembers for how long each member has been without this
// leader.
func (l *LeaderDuties) pickNextLeader(st raft.Status, hints map[cluster.PeerID]roster.PeerHints, silent func(
	cluster.PeerID,
) bool,
	now time.Time) (to cluster.PeerID, ok bool) {
	since := map[cluster.PeerID]time.Time{}
	overdue := false
	ownMisses := uint64(0)

	for id, h := range hints {
		if id == st.Self || h.Seen == cluster.Dead || !silent(id) {
			continue
		}
		ownMisses++
		if !h.NoLeader {
			continue
		}

		at, known := l.noLeaderSince[id]
		if !known {
			at = now
		}
		since[id] = at
		overdue = overdue || now.Sub(at) >= handOverAfter
	}

	l.noLeaderSince = since
	if !overdue || now.Sub(l.handedOverAt) < handOverCooldown {
		return to, false
	}

	best := ownMisses
	for _, id := range slices.SortedFunc(slices.Values(st.Voters), cluster.PeerID.Compare) {
		h := hints[id]
		m := st.Match[id]
		if id != st.Self && h.Seen == cluster.Alive && !h.NoLeader && !silent(id) && m.Recent &&
			m.Match+voters.LagMax >= st.Commit && h.Misses < best {
			to = id
			best = h.Misses
			ok = true
		}
	}
	return to, ok
}
