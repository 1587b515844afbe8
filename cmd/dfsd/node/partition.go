package node

import (
	"context"
	"slices"
	"time"

	"dfs/cluster"
	"dfs/cluster/raft"
	"dfs/cluster/voters"
	"dfs/net/peer"
)

// A network may be broken between two peers only, or in one direction between them, while both hear a third. Then the
// third one relays what they send each other (net/peer). Meanwhile
//
//	a reader takes blocks from another replica (blockstore/pool);
//	a recall goes by way of a third peer;
//	a leader that does not reach a member hands over to a peer that reaches more members without a relay.

// notDirect reports whether this peer reaches another one not at all, or only by way of a third one.
func notDirect(net *peer.Net, id cluster.PeerID) bool { return net.Silent(id) || net.Relayed(id) }

// handOverAfter is how long a member and this leader must have been unreachable for each other before the leader hands
// over. A peer that has just come back will be reached in a moment.
const handOverAfter = time.Second

// handAgain is how long a peer that has handed over, and leads again, keeps the leadership, so that it settles whatever
// the peers report.
const handAgain = 10 * time.Second

// missed counts for misses, with a view and a test for silence. A firewall may let gossip pass but no links.
func missed(v cluster.View, silent func(cluster.PeerID) bool) (count uint64) {
	for _, p := range v.Peers {
		if p.ID != v.Self && (p.Seen == cluster.Suspect || p.Seen == cluster.Alive && silent(p.ID)) {
			count++
		}
	}
	return count
}

// handOver gives the leadership to a voter that misses fewer members, if this peer cannot lead some member.
func (l *memberLeader) handOver(ctx context.Context) error {
	st := l.store.group.Status()
	if !st.Leading || st.Joint {
		return nil
	}
	now := time.Now()
	to, ok := l.handTo(st, l.roster.allHints(), func(id cluster.PeerID) bool { return notDirect(l.net, id) }, now)
	if !ok {
		return nil
	}
	l.handed = now
	l.log.Info("handing leadership over: another voter reaches members that this peer does not", "to", to.Short())
	return l.store.group.Transfer(ctx, to)
}

// handTo decides whether to hand over, and to whom. It remembers for how long each member has been without this leader.
func (l *memberLeader) handTo(st raft.Status, all map[cluster.PeerID]hints, silent func(cluster.PeerID) bool,
	now time.Time) (to cluster.PeerID, ok bool) {
	since := map[cluster.PeerID]time.Time{}
	long, mine := false, uint64(0)
	for id, h := range all {
		if id == st.Self || h.seen == cluster.Dead || !silent(id) {
			continue
		}
		mine++
		if !h.noLeader {
			continue
		}
		at, known := l.noLeaderSince[id]
		if !known {
			at = now
		}
		since[id] = at
		long = long || now.Sub(at) >= handOverAfter
	}
	l.noLeaderSince = since
	if !long || now.Sub(l.handed) < handAgain {
		return to, false
	}
	best := mine
	for _, id := range slices.SortedFunc(slices.Values(st.Voters), cluster.PeerID.Compare) {
		h, m := all[id], st.Match[id]
		if id != st.Self && h.seen == cluster.Alive && !h.noLeader && !silent(id) && m.Recent &&
			m.Match+voters.LagMax >= st.Commit && h.misses < best {
			to, best, ok = id, h.misses, true
		}
	}
	return to, ok
}
