package member

import (
	"slices"
	"time"

	"dfs/blockstore/pool"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/cluster/voters"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// LeaderEligibility tells the leader which peers are fit to lead in its place because they write most, see
// raft.Group.FollowBusiest.
type LeaderEligibility struct {
	Roster   *roster.Roster
	Absences *AbsenceTracker
	Net      *peer.Net
	Pool     *pool.Pool
}

// MayLead reports whether a peer may get the leadership.
func (e *LeaderEligibility) MayLead(id cluster.PeerID) bool {
	v := e.Roster.View()
	p := v.Find(id)
	absences, err := e.Absences.Recorded()
	if p == nil || err != nil || !voters.StoresAtOnce(&p.Member) || roster.LacksDirectLink(e.Net, id) ||
		!isFitToLead(p, e.Roster.AllHints()[id], absences[id], time.Now()) {
		return false
	}

	var otherLatencies []time.Duration
	for _, o := range v.Peers {
		if o.Voter && o.Seen == cluster.Alive && o.ID != id && o.ID != v.Self {
			otherLatencies = append(otherLatencies, e.Pool.Stats(o.ID).Put)
		}
	}
	return !isMuchSlower(e.Pool.Stats(id).Put, otherLatencies)
}

// isFitToLead reports whether a peer is well and will stay, also by its absence in the log.
func isFitToLead(p *cluster.Peer, h roster.GossipedPeerStatus, a state.MemberDowntime, now time.Time) bool {
	return isHealthyAndStaying(p, h) && a.Since == 0 && a.Until <= now.UnixNano()
}

// isHealthyAndStaying reports whether a peer has no problem, reaches all others, and is not expected to go.
func isHealthyAndStaying(p *cluster.Peer, h roster.GossipedPeerStatus) bool {
	healthy := p.Seen == cluster.Alive && p.Trouble == "" && !h.NoLeader && h.Misses == 0
	return healthy && p.State == cluster.Alive && !p.InMaintenance
}

// isMuchSlower reports whether a peer takes clearly longer for a write than the fastest of the others. As the leader, a
// peer with a slow disk or at another place would delay everybody. Zero means not measured.
func isMuchSlower(latency time.Duration, otherLatencies []time.Duration) bool {
	otherLatencies = slices.DeleteFunc(slices.Clone(otherLatencies), func(d time.Duration) bool { return d == 0 })
	return len(otherLatencies) > 0 && latency > 3*slices.Min(otherLatencies)+5*time.Millisecond
}
