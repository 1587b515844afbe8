package sim

import (
	"time"

	"dfs/cluster/lease"
)

// With Options.VaryLeases, leaders want leases of random lengths, and keep their limit in the idealised log.

// learnLimit tells the table the limit of earlier terms, some time after the leader's first entry was committed.
func (l *leader) learnLimit() {
	s := l.peer.sim
	limit := max(s.leaseLimit, lease.Length)
	if !s.opts.VaryLeases || s.opts.Break == ShortHoldOff {
		l.table.LimitApplied(l.peer.clock(), lease.Length)
		return
	}
	s.after(s.between(0, 300*time.Millisecond), func() { l.table.LimitApplied(l.peer.clock(), limit) })
}

// varyLeases changes the length that some mount needs now and then, and logs the limits that the table asks for.
func (l *leader) varyLeases() {
	s := l.peer.sim
	if !s.opts.VaryLeases {
		return
	}

	if s.chance(20) {
		l.table.SetNeededLength(s.peers[s.rng.IntN(len(s.peers))].id,
			s.between(0, lease.LengthMax)*time.Duration(s.rng.IntN(2)))
	}

	limit, wanted := l.table.NextLimit(l.peer.clock())
	if !wanted {
		return
	}
	l.table.LimitProposed(limit)
	s.after(s.between(0, s.commitDelayMax), func() {
		if l.term != s.term || !s.hasMajority(l.peer, l.term) {
			return
		}
		s.leaseLimit = limit
		s.tracef("leases are limited to %v", limit)
		s.after(s.between(0, s.commitDelayMax), func() { l.table.LimitApplied(l.peer.clock(), limit) })
	})
}
