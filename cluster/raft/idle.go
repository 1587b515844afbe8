package raft

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"

	pb "go.etcd.io/raft/v3/raftpb"
)

// This file has a peer's own side of being idle. batches.go has the leader's side, and DESIGN.md the reasons.

const (
	// idleSilenceMax is the longest time for which an idle peer and the leader rely on each other without a message.
	idleSilenceMax = 4 * lease.IdleReportInterval
	// slowTickInterval is the time between the ticks of an idle voter, and between heartbeats while no mount has a
	// lease.
	slowTickInterval = 5 * Tick
)

// IdlePolicy decides when peers go idle, and which entries they get at once. Its methods are called in turns, so they
// must not block.
type IdlePolicy interface {
	// Batches reports whether a peer may ask for the log in batches. All members must understand that request.
	Batches() bool
	// Urgent reports whether an idle peer must learn of a proposal at once.
	Urgent(body []byte) bool
	// Unmounted returns how long after its start a peer without a mount goes idle.
	Unmounted() time.Duration
	// Standby reports whether this peer may go on standby, and whether it sets lease.HolderReport.Eager then.
	Standby() (allowed, eager bool)
	// StandbyAfter returns how long an idle peer must have been without proposals and commands before its standby.
	StandbyAfter() time.Duration
}

// idleState is the part of a Core that lets this peer go idle.
type idleState struct {
	startedAt    time.Duration // start of the Core
	lastRelease  time.Duration // when the leader last sent its released entries
	watchers     int           // callers that need every entry at once
	resigned     bool          // Resign was called
	wantsBatches bool          // this peer asks for the log in batches
	standby      bool          // this peer is on standby
	lastActiveAt time.Duration // the last time at which a standby was ruled out

	lastHeartbeat time.Duration // when the leader's last heartbeat arrived
	lastSlowTick  time.Duration // the last call of SlowTick
	heartbeatSent []uint64      // followers that got a heartbeat of that call
}

// EnterIdle gives up the lease until Rejoin. The mount must have stopped its answers and dropped every cache. If this
// peer loses touch with the leader meanwhile, the lease counts as lost.
func (c *Core) EnterIdle(now time.Duration) {
	c.now = now
	c.idle.lastRelease = now
	c.leaseHolder.State(now) // ends a lease that has run out
	c.leaseHolder.EnterIdle()
}

// AddWatchers adds n to the number of callers that need every entry at once. It reports whether this peer may lack
// changes because it is idle.
func (c *Core) AddWatchers(now time.Duration, n int) (wasIdle bool) {
	c.now = now
	c.idle.watchers += n
	return c.isIdle() || c.leaseHolder.IsWaking()
}

// TickInterval returns the time between two ticks. If it is longer than Tick, the caller may call SlowTick at that pace
// instead of Tick. The result can change with each Next.
func (c *Core) TickInterval() time.Duration {
	switch {
	case !c.idle.wantsBatches || len(c.inFlight) > 0:
		return Tick
	case c.isLearner(c.id):
		return lease.IdleReportInterval
	case c.scaleTimeout(Tick) != Tick: // the library's ticks follow the clock, see tickLibrary
		return Tick
	case c.leading && c.lead.leaseTable.IsUnused() && c.pendingChange == nil && !c.IsTransferring():
		return slowTickInterval
	case !c.leading && c.now-c.idle.lastHeartbeat < 2*slowTickInterval:
		// Once heartbeats are overdue, a follower counts single ticks towards an election again.
		return slowTickInterval
	}
	return Tick
}

// SlowTick replaces Tick while TickInterval is longer than one tick. A voter makes up for the skipped ticks, so that
// elections keep their timing.
func (c *Core) SlowTick(now time.Duration) {
	c.now = now
	if !c.isLearner(c.id) {
		for range min(now-max(c.idle.lastSlowTick, c.idle.lastHeartbeat)+Tick/2, slowTickInterval)/Tick - 1 {
			c.ticks++
			c.tickLibrary()
		}
	}
	c.idle.lastSlowTick = now
	c.idle.heartbeatSent = c.idle.heartbeatSent[:0]
	c.Tick(now)
}

// isRepeatedHeartbeat reports whether the same SlowTick has already sent a heartbeat to the receiver of m. Otherwise it
// records m.
func (c *Core) isRepeatedHeartbeat(m *pb.Message) bool {
	if c.now != c.idle.lastSlowTick || m.GetType() != pb.MsgHeartbeat || len(m.GetContext()) > 0 {
		return false
	}
	if slices.Contains(c.idle.heartbeatSent, m.GetTo()) {
		return true
	}
	c.idle.heartbeatSent = append(c.idle.heartbeatSent, m.GetTo())
	return false
}

// isIdle reports whether this peer is idle. A peer with a mount is idle after EnterIdle, and any other peer some time
// after its start.
func (c *Core) isIdle() bool {
	if c.opts.Mounted {
		return c.leaseHolder.State(c.now) == lease.Idle
	}
	return c.opts.IdlePolicy != nil && c.now-c.idle.startedAt >= c.opts.IdlePolicy.Unmounted() && !c.idle.resigned
}

// updateIdle decides whether this peer asks for batches, and whether it is on standby. It ends the idle period if this
// peer could not get a lease at once. The mount then asks for one, and so notices that it is cut off as early as a
// mount in use.
func (c *Core) updateIdle() {
	idle := c.isIdle()
	if idle && !c.canFollowLeader() {
		c.leaseHolder.AbortIdle()
		idle = false
	}
	c.idle.wantsBatches = idle && c.idle.watchers == 0 && c.opts.IdlePolicy != nil && c.opts.IdlePolicy.Batches()
	c.leaseHolder.WantBatches(c.idle.wantsBatches)
	c.updateStandby()
}

// canFollowLeader reports whether the leader answers this peer's reports, and this peer can follow its log.
func (c *Core) canFollowLeader() bool {
	if c.leader.IsZero() || c.isInstalling() || (c.opts.Stalls != nil && c.opts.Stalls.LogStalled()) {
		return false
	}
	return c.leading || c.now-c.idle.lastRelease < c.idleSilenceLimit(c.idle.standby)
}

// isLearner reports whether a peer is a member without a vote.
func (c *Core) isLearner(id uint64) bool { return slices.Contains(c.conf.state.GetLearners(), id) }

// EnterIdle gives up this peer's lease until Rejoin, see Core.EnterIdle. After it has returned, OnLease reports no end
// of that lease any more, but it may report a loss.
func (g *Group) EnterIdle() {
	// It fails only when the group has stopped.
	_ = g.runInTurn(context.Background(), func() { g.core.EnterIdle(g.now) })
}

// FollowPromptly makes this peer get every entry at once, until end is called. If the peer was idle, FollowPromptly
// first calls catchUp. If that fails, the idle period ends.
func (g *Group) FollowPromptly(catchUp func() error) (end func()) {
	if !g.coreRunning.Load() {
		return func() {}
	}
	wasIdle := make(chan bool, 1)
	err := g.runInTurn(context.Background(), func() { wasIdle <- g.core.AddWatchers(g.now, 1) })
	if err == nil && <-wasIdle && catchUp() != nil {
		// The condition is checked at the end of the turn, so the hooks have reported the loss when the wait ends.
		waiter := &conditionWaiter{isMet: func() bool { return true }, done: make(chan struct{})}
		g.inbox.post(func() {
			g.core.leaseHolder.AbortIdle()
			g.conditionWaiters = append(g.conditionWaiters, waiter)
		})
		select {
		case <-waiter.done:
		case <-g.closed:
		}
	}
	return func() { g.inbox.post(func() { g.core.AddWatchers(g.now, -1) }) }
}

// isPeerIdle reports whether a peer has recently told this leader that it needs no lease. A peer on standby may be
// silent for longer, unless it owes a report that RequestReports has asked for.
func (c *Core) isPeerIdle(id cluster.PeerID) bool {
	idle := c.lead.idlePeers.byID[id.Raft()]
	if idle == nil ||
		(idle.reportedUpTo < idle.requestedUpTo &&
			c.now-max(idle.requestedAt, idle.lastReport) >= c.idleSilenceLimit(false)) {
		return false
	}
	return c.now-idle.lastReport < c.idleSilenceLimit(idle.standby)
}
