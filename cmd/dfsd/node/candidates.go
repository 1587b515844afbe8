package node

import (
	"slices"
	"time"

	"dfs/blockstore/pool"
	"dfs/cluster"
	"dfs/cluster/state"
	"dfs/net/peer"
)

// candidates tells the leader which peers are fit to lead in its place because they write most, see
// raft.Group.FollowBusiest.
type candidates struct {
	roster   *roster
	absences *absences
	net      *peer.Net
	pool     *pool.Pool
}

func (c *candidates) fit(id cluster.PeerID) bool {
	v := c.roster.view()
	p := v.Find(id)
	known, err := c.absences.known()
	if p == nil || err != nil || notDirect(c.net, id) || !fitToLead(p, c.roster.allHints()[id], known[id], time.Now()) {
		return false
	}
	var others []time.Duration
	for _, o := range v.Peers {
		if o.Voter && o.Seen == cluster.Alive && o.ID != id && o.ID != v.Self {
			others = append(others, c.pool.Stats(o.ID).Put)
		}
	}
	return !slow(c.pool.Stats(id).Put, others)
}

// fitToLead reports whether a peer is well and will stay, also by its absence in the log.
func fitToLead(p *cluster.Peer, h hints, a state.Absence, now time.Time) bool {
	return wellAndStaying(p, h) && a.Since == 0 && a.Until <= now.UnixNano()
}

// wellAndStaying reports whether a peer has no problem, reaches all others, and is not expected to go.
func wellAndStaying(p *cluster.Peer, h hints) bool {
	well := p.Seen == cluster.Alive && p.Trouble == "" && !h.noLeader && h.misses == 0
	return well && p.State == cluster.Alive && !p.InMaintenance
}

// slow reports whether a peer takes clearly longer for a write than the fastest of the others. As the leader, a peer
// with a slow disk or at another place would delay everybody. Zero means not measured.
func slow(own time.Duration, others []time.Duration) bool {
	others = slices.DeleteFunc(slices.Clone(others), func(d time.Duration) bool { return d == 0 })
	return len(others) > 0 && own > 3*slices.Min(others)+5*time.Millisecond
}
