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

// countUnreachable counts for countMisses, with a view and a test for silence. A firewall may let gossip pass but no
// links.
func countUnreachable(v cluster.View, isSilent func(cluster.PeerID) bool) (count uint64) {
	for _, p := range v.Peers {
		if p.ID != v.Self && (p.Seen == cluster.Suspect || (p.Seen == cluster.Alive && isSilent(p.ID))) {
			count++
		}
	}
	return count
}

// handOver gives the leadership to a voter that misses fewer members, if this peer cannot lead some member.
func (l *LeaderDuties) handOver(ctx context.Context) error {
	status := l.State.Group.Status()
	if !status.Leading || status.Joint {
		return nil
	}

	now := time.Now()
	to, ok := l.pickNextLeader(status, l.Roster.AllHints(), func(id cluster.PeerID) bool {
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
func (l *LeaderDuties) pickNextLeader(
	status raft.Status, hints map[cluster.PeerID]roster.GossipedPeerStatus, isSilent func(cluster.PeerID) bool,
	now time.Time,
) (to cluster.PeerID, ok bool) {
	noLeaderSince := map[cluster.PeerID]time.Time{}
	overdue := false
	ownMisses := uint64(0)

	for id, h := range hints {
		if id == status.Self || h.Seen == cluster.Dead || !isSilent(id) {
			continue
		}
		ownMisses++
		if !h.NoLeader {
			continue
		}

		firstMissed, known := l.noLeaderSince[id]
		if !known {
			firstMissed = now
		}
		noLeaderSince[id] = firstMissed
		overdue = overdue || now.Sub(firstMissed) >= handOverAfter
	}

	l.noLeaderSince = noLeaderSince
	if !overdue || now.Sub(l.handedOverAt) < handOverCooldown {
		return to, false
	}

	fewestMisses := ownMisses
	for _, id := range slices.SortedFunc(slices.Values(status.Voters), cluster.PeerID.Compare) {
		h := hints[id]
		replica := status.Match[id]
		if id != status.Self && h.Seen == cluster.Alive && !h.NoLeader && !isSilent(id) && replica.Recent &&
			replica.Match+voters.LagMax >= status.Commit && h.Misses < fewestMisses {
			to = id
			fewestMisses = h.Misses
			ok = true
		}
	}
	return to, ok
}
