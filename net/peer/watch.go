package peer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
	"dfs/net/wire"
)

// watchConns checks every connection at each tick. It pings, and closes connections that are dead, stuck or idle.
func (n *Net) watchConns(ctx context.Context) {
	tick := clock.NewAlignedTicker(ctx, n.opts.Ping)
	defer tick.Stop()
	var conns []*conn
	lastTick := n.clock()
	for lostConn := false; clock.Await(ctx, tick.C); {
		n.mu.Lock()
		conns = slices.AppendSeq(conns[:0], maps.Keys(n.conns))
		links := len(n.links)
		n.mu.Unlock()

		now := n.clock()
		tickDelay := time.Duration(now-lastTick) - n.opts.Ping
		if tick.Slowed() {
			tickDelay = max(0, tickDelay-clock.StandbyTick)
		}
		// After this process itself was stopped, silence proves nothing about the other peers.
		processPaused := tickDelay > n.opts.CloseAfter/2
		n.measureDelays(now, tickDelay)
		lastTick = now
		n.checkedAt.Store(now)

		pingAll := processPaused || lostConn // the cause may have broken idle connections, too
		lostConn = false
		for _, c := range conns {
			c.delay.Store(int64(n.Delay(c.peer)))
			c.watchFlow()
			if processPaused {
				c.resetSilence(now)
			}
			if !c.outbound && c.kind != Direct {
				n.indirectUseAt.Store(now)
			}
			if err := c.checkTimeouts(now); err != nil {
				n.opts.Log.Info("link given up", "peer", c.peer.Short(), "bulk", c.bulk, "err", err)
				c.close(err)
				lostConn = true
			} else if c.outbound && (pingAll || c.isPingDue(now, links)) {
				c.ping()
			}
		}

		// Members that cannot dial this peer need a link from it, over which they can ask it to dial.
		if n.maybeUndialable(now) {
			for _, id := range n.opts.Members() {
				if id != n.self {
					n.link(id).control.peek()
				}
			}
		}
	}
}

// maybeUndialable reports whether some members may be unable to dial this peer: none has done so yet, or one has lately
// used a connection that came by another way.
func (n *Net) maybeUndialable(now int64) bool { return !n.wasDialled.Load() || n.wasUndialable(now) }

func (n *Net) wasUndialable(now int64) bool {
	indirectUseAt := n.indirectUseAt.Load()
	return indirectUseAt != 0 && time.Duration(now-indirectUseAt) < indirectUseWindow
}

// IsUndialable reports whether some member could not dial this peer in the last minute.
func (n *Net) IsUndialable() bool { return n.wasUndialable(n.clock()) }

// IsSilent reports whether a peer has not answered a ping for longer than Options.SuspectAfter, or cannot be reached at
// all. A caller that can do without the peer need not wait for it. A wrong guess does no harm: the link is closed only
// after Options.CloseAfter. A peer that was never called is not silent, and one whose link is idle may not be found
// silent yet.
func (n *Net) IsSilent(id cluster.PeerID) bool {
	l := n.findLink(id)
	if l == nil || id == n.self {
		return false
	}

	slot := &l.control
	slot.mu.Lock()
	c := slot.conn
	fails := slot.failures
	now := n.clock()
	dialOverdue := slot.dialDone != nil &&
		time.Duration(now-slot.dialStartedAt) > latency.ScaleTimeout(n.opts.SuspectAfter, n.effectiveDelay(l.delay()))
	slot.mu.Unlock()
	// This process was stopped, not the peer.
	processPaused := time.Duration(now-n.checkedAt.Load()) > n.opts.SuspectAfter/2+n.opts.Ping

	if c == nil || c.ctx.Err() != nil {
		slot.peek() // dial again, or the peer would count as silent until the next call
		return fails > 0 || (dialOverdue && !processPaused)
	}
	if processPaused {
		return false
	}
	return n.isPingOverdue(c)
}

// isPingOverdue reports whether the other side of a connection has not answered a ping for longer than
// Options.SuspectAfter.
func (n *Net) isPingOverdue(c *conn) bool {
	pinged := c.pendingPingAt.Load()
	return pinged != 0 && time.Duration(n.clock()-max(pinged, c.lastAlive())) > c.scaleTimeout(n.opts.SuspectAfter)
}

// lastAlive returns the time of the last sign that the other side is there. On a full link a ping may be lost again and
// again. So bytes on the bulk connections count too, but only for FrameTime, because this connection alone may be dead.
func (c *conn) lastAlive() int64 {
	lastActivity := max(c.rawConn.receivedAt.Load(), c.payloadSentAt.Load())
	if !c.outbound || !c.link.isLoaded() {
		return lastActivity
	}
	return max(lastActivity, min(c.rawConn.counters.lastTransferAt.Load(), lastActivity+int64(c.net.opts.FrameTime)))
}

// ping sends a ping unless the last one is still unanswered.
func (c *conn) ping() {
	now := c.net.clock()
	if !c.pendingPingAt.CompareAndSwap(0, now) {
		return
	}
	c.lastPingAt.Store(now)
	c.pingsSent.Add(1)
	if frame, err := c.net.encode(wire.Header{Type: wire.Request, Kind: kindPing}, nil); err == nil {
		c.trySend(frame) // a ping that does not fit into the queue counts as unanswered
	}
}

// resetSilence restarts the times that checkTimeouts checks. The time of the ping stays, because its answer measures
// the delay.
func (c *conn) resetSilence(now int64) {
	for _, t := range []*atomic.Int64{&c.readingSince, &c.writingSince} {
		if old := t.Load(); old != 0 {
			t.CompareAndSwap(old, now)
		}
	}
	c.rawConn.receivedAt.Store(now)
}

// errSilent is the cause for closing a link whose other side does not answer.
var errSilent = fault.New("link", fault.Timeout, "the peer does not answer")

func isSilenceError(err error) bool { return errors.Is(err, errSilent) }

// checkTimeouts returns the reason to close c now, or nil.
func (c *conn) checkTimeouts(now int64) error {
	since := func(t int64) time.Duration {
		if t == 0 {
			return 0
		}
		return time.Duration(now - t)
	}

	// A large frame may take long on a thin link. It is late only if none of its bytes move.
	stalledFor := func(began, last int64) time.Duration {
		if began == 0 {
			return 0
		}
		return since(max(began, last))
	}

	opts := &c.net.opts
	receivedAt := c.rawConn.receivedAt.Load()
	frameTime := c.scaleTimeout(opts.FrameTime)
	switch {
	case stalledFor(c.readingSince.Load(), receivedAt) > frameTime:
		return fault.New("link", fault.Timeout, "a frame did not arrive in time")
	case stalledFor(c.writingSince.Load(), max(c.payloadSentAt.Load(), c.lastTransferAt.Load())) > frameTime:
		return fault.New("link", fault.Timeout, "a frame did not leave in time")
	case !c.outbound && since(max(receivedAt, c.payloadSentAt.Load())) > c.scaleTimeout(opts.Idle):
		return fault.New("link", fault.Timeout, "idle")
	}

	if pinged := c.pendingPingAt.Load(); c.outbound && pinged != 0 {
		// The last ping counts, too. Otherwise a link that has just become slow would be closed after each measurement.
		lastRTT := time.Duration(c.lastPingRTT.Load())
		limit := max(c.scaleTimeout(opts.CloseAfter), latency.ScaleTimeout(opts.CloseAfter, lastRTT))
		if c.link.isLoaded() {
			limit = max(limit, latency.ScaleTimeout(opts.CloseAfter, congestedDelay))
		}
		if c.bulk {
			limit = frameTime
		} else if lastRTT == 0 { // otherwise the delay of a very slow link could never be measured
			limit = max(limit, opts.Handshake)
		}
		if since(max(pinged, c.lastAlive())) > limit {
			return errSilent
		}
	}
	return nil
}
