package node

import "dfs/cluster"

// recopying notices the end of a repair that was needed because a member died, is drained or was removed. Copies that
// a short absence has left missing are not worth an event. Every peer keeps track, because any may lead at the end.
type recopying struct {
	counted map[cluster.PeerID]bool // members at the last look, and whether their replicas counted
	running bool
	copied  int // extents that this peer has raised since no copy was missing
	idle    int // walks in a row that raised nothing
}

// stuckAfter is the number of useless walks after which a repair counts as stuck, and not only as disturbed.
const stuckAfter = 3

// walked takes the result of a walk. It returns true once when a repair gets stuck.
func (r *recopying) walked(raised int) (stuck bool) {
	r.copied += raised
	if r.idle++; raised > 0 || !r.running {
		r.idle = 0
	}
	return r.idle == stuckAfter
}

// look takes the members, and a function that reports whether all copies exist. At the end of a repair it returns how
// many extents this peer has copied for it, otherwise 0.
func (r *recopying) look(members []cluster.Peer, complete func() bool) (copied int) {
	now := make(map[cluster.PeerID]bool, len(members))
	for i := range members {
		p := &members[i]
		_, known := r.counted[p.ID]
		now[p.ID] = p.Counts()
		r.running = r.running || !known && !p.Counts()
	}
	for id, counted := range r.counted {
		r.running = r.running || counted && !now[id]
	}
	r.counted = now
	if !r.running && r.copied == 0 || !complete() {
		return 0
	}
	if r.running {
		copied = r.copied
	}
	r.running, r.copied, r.idle = false, 0, 0
	return copied
}
