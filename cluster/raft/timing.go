package raft

import (
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
	"dfs/net/latency"
)

// DelaySource tells how slow peers and their links are. Its methods are called in turns, so they must not block.
type DelaySource interface {
	// Delay returns how long a peer, which may be this one, often takes to answer. See latency.DelayEstimator.
	Delay(cluster.PeerID) time.Duration
	// LongLeases reports whether all members understand leases that are longer than lease.Length.
	LongLeases() bool
	// RelaysMatches reports whether all members understand matches that the leader relays (match.go).
	RelaysMatches() bool
}

// timingState adapts the timeouts of a Core to slow machines and links.
type timingState struct {
	delay      time.Duration // the leader and a majority of the voters answer within this time
	tickedUpTo time.Duration // the library has had all ticks up to this time
}

// delayOf returns how long a peer often takes to answer, or 0 if that is unknown.
func (c *Core) delayOf(id cluster.PeerID) time.Duration {
	if c.opts.Delays == nil {
		return 0
	}
	return c.opts.Delays.Delay(id)
}

// measureDelay updates the delay on which this peer depends: that of the leader or of the median voter, whichever is
// longer. So a slow minority slows only itself.
func (c *Core) measureDelay() {
	delays := make([]time.Duration, 0, 8)
	for _, v := range c.conf.state.GetVoters() {
		delays = append(delays, c.delayOf(c.peerIDs[v]))
	}
	slices.Sort(delays)
	c.timing.delay = c.delayOf(c.leader)
	if len(delays) > 0 {
		c.timing.delay = max(c.timing.delay, delays[len(delays)/2])
	}
}

// scaleTimeout returns limit, extended for the delay of the leader and a majority.
func (c *Core) scaleTimeout(limit time.Duration) time.Duration {
	return latency.ScaleTimeout(limit, c.timing.delay)
}

// isResponsive reports whether the leader has heard from a follower within that follower's election timeout. An idle
// learner is asked seldom, and has longer.
func (c *Core) isResponsive(id uint64) bool {
	lastAnswer, ok := c.lead.lastAnswer[id]
	limit := electionTicks * Tick
	if s := c.idleLearner(id); s != nil {
		limit = idleSilenceMax
		lastAnswer += extraSilence(s.standby)
	}
	return ok && c.now-lastAnswer < latency.ScaleTimeout(limit, c.delayOf(c.peerIDs[id]))
}

// tickLibrary passes the time on to the consensus library. Its timeouts are fixed numbers of ticks, so on slow machines
// and links it gets fewer ticks. They follow the clock then, because a slow process misses ticks by itself.
func (c *Core) tickLibrary() {
	if c.ticks < electionTicks {
		c.campaignAlone()
	}

	tick := c.scaleTimeout(Tick)
	if tick == Tick {
		c.timing.tickedUpTo = c.now
		c.node.Tick()
		return
	}

	// Make up for at most one delay. A longer pause of this process says nothing about the other peers.
	c.timing.tickedUpTo = max(c.timing.tickedUpTo, c.now-c.timing.delay)
	for ; c.timing.tickedUpTo+tick <= c.now; c.timing.tickedUpTo += tick {
		c.node.Tick()
	}

	// The library's heartbeats are rarer now, but a follower with a fast link still expects them. A round sends some.
	if c.leading && c.lead.termIndex > 0 && c.ticks%heartbeatTicks == 0 &&
		c.now-c.leaseRoundBegan > 2*lease.RenewInterval {
		c.beginRound(&quorumRound{})
	}
}

// adaptLeases tells the lease table how long each mount's lease must be. If the table then wants another limit for the
// length of leases, adaptLeases appends that limit to the log.
func (c *Core) adaptLeases() {
	if !c.leading || c.opts.Delays == nil || !c.opts.Delays.LongLeases() {
		return
	}
	for _, id := range c.conf.peers {
		c.lead.leaseTable.SetNeededLength(id, lease.LengthFor(max(c.timing.delay, c.delayOf(id))))
	}
	if limit, wanted := c.lead.leaseTable.NextLimit(c.now); wanted && c.node.Propose(newLimitEntry(limit)) == nil {
		c.lead.leaseTable.LimitProposed(limit)
	}
}

// applyLimit keeps the limit for the length of leases up to date after e was applied.
func (c *Core) applyLimit(e *Entry) {
	if e.leaseLimit != 0 {
		c.conf.leaseLimit = e.leaseLimit
	}

	// An entry of an earlier term may still change the limit, so the table learns it only when all of those are
	// applied.
	if c.leading && c.lead.termIndex > 0 && e.Index >= c.lead.termIndex && (e.leaseLimit != 0 || !c.lead.limitKnown) {
		c.lead.limitKnown = true
		c.lead.leaseTable.LimitApplied(c.now, max(c.conf.leaseLimit, lease.Length))
	}
}
