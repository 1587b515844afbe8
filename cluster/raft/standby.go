package raft

import (
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
)

// Standby is the deepest idle state, for a learner on which no data depends. Its reports, heartbeats and batches are
// lease.StandbyReportInterval apart. DESIGN.md has the reasons.

// idleSilenceLimit returns how long an idle peer and the leader rely on each other without a message. It is
// idleSilenceMax, extended for slow machines and links, and for a standby.
func (c *Core) idleSilenceLimit(standby bool) time.Duration {
	return c.scaleTimeout(idleSilenceMax) + extraSilence(standby)
}

// extraSilence returns the time that a standby adds to the limits of silence.
func extraSilence(standby bool) time.Duration {
	if standby {
		return lease.StandbyReportInterval
	}
	return 0
}

// updateStandby begins or ends this peer's standby. It begins when it has been allowed for IdlePolicy.StandbyAfter
// without a break.
func (c *Core) updateStandby() {
	idle := &c.idle
	var allowed, eager bool
	if idle.wantsBatches && c.isLearner(c.id) && len(c.inFlight) == 0 {
		allowed, eager = c.opts.IdlePolicy.Standby()
	}
	if !allowed {
		idle.lastActiveAt = c.now
	}

	on := allowed && c.now-idle.lastActiveAt >= c.opts.IdlePolicy.StandbyAfter()
	if idle.standby && !on {
		idle.lastRelease = c.now // the shorter silence counts from now
	}
	idle.standby = on
	c.leaseHolder.SetStandby(on, on && eager)
}

// OnStandby reports whether this peer is on standby.
func (c *Core) OnStandby() bool { return c.idle.standby }

// heartbeatInterval returns the time between two heartbeats for an idle learner. Each takes the learner's batch
// along, and reveals a lost one.
func (c *Core) heartbeatInterval(idle *idlePeer) time.Duration {
	// The learner needs urgent and requested entries. It needs all of them if it is eager, or if its log is the only
	// copy beside the leader's.
	lacksEntries := idle.reportedUpTo < max(c.lead.idlePeers.lastUrgentIndex, idle.requestedUpTo) ||
		(idle.reportedUpTo < c.commitIndex && (idle.eager || !c.logHasCopy()))
	if idle.standby && !lacksEntries {
		return lease.StandbyReportInterval
	}
	return lease.IdleReportInterval
}

// maxDelayFor returns the longest delay of a message for a peer that gets batches. delayedFor shortens it for other
// peers.
func (c *Core) maxDelayFor(id uint64) time.Duration {
	if s := c.lead.idlePeers.byID[id]; s != nil && s.standby && !s.eager {
		return lease.StandbyReportInterval
	}
	return lease.IdleReportInterval
}

// logHasCopy reports whether a second log is kept up to date: some follower answers, and is not on standby.
func (c *Core) logHasCopy() bool {
	return slices.ContainsFunc(c.conf.peers, func(id cluster.PeerID) bool {
		s := c.lead.idlePeers.byID[id.Raft()]
		return id != c.opts.Self && (s == nil || !s.standby) && c.isResponsive(id.Raft())
	})
}

// RequestReports makes the leader serve the peers on standby like other idle peers, until they have reported on the
// entries up to index.
func (c *Core) RequestReports(now time.Duration, index uint64) {
	c.now = now
	for _, s := range c.lead.idlePeers.byID {
		if s.reportedUpTo >= s.requestedUpTo {
			s.requestedAt = now
		}
		s.requestedUpTo = max(s.requestedUpTo, index)
	}
}

// RequestReports calls Core.RequestReports. It does not wait.
func (g *Group) RequestReports(index uint64) {
	g.inbox.post(func() { g.core.RequestReports(g.now, index) })
}
