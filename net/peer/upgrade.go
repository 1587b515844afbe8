package peer

import (
	"context"
	"maps"
	"slices"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A link may begin with a relay because the other peer has not dialled this one yet. And a person may open a port. So
// this side goes on looking for a better way, and then replaces the connections of the link.

const (
	upgradePingsFirst   = 50              // pings of a control link until the first check; twice as many until the next
	upgradePingsMax     = 1200            // no more than these
	callHoldIntervalMin = 5 * time.Second // until new calls are first held back; twice as long until the next time
	callHoldIntervalMax = 5 * time.Minute // no longer than this
)

var (
	errUpgraded          = fault.New("link", fault.Closed, "a better way was found")
	errReplaced          = fault.New("link", fault.Closed, "the link has changed its relay")
	errRetiredConnSilent = fault.New("link", fault.Timeout, "the peer or its former relay does not answer")
	errConnRetired       = fault.New("call", fault.Closed, "the connection was replaced before the request was sent")
)

// upgradeWhenPossible replaces the connections of a link once there is a better way than that of c, the control
// connection.
func (s *redialingConnSlot) upgradeWhenPossible(ctx context.Context, c *conn) {
	pings := upgradePingsFirst
	checkTimer := time.NewTimer(time.Duration(pings) * s.net.opts.Ping)
	defer checkTimer.Stop()

	for checkDue := false; ; {
		inbound := s.net.inboundSignal()
		canDialBack := c.kind == Relayed && s.net.inboundControl(s.peer) != nil // now it can be asked to dial
		if (checkDue || canDialBack) && s.isReachable(ctx, c.kind-1) {
			break
		}

		checkDue = false
		select {
		case <-c.ctx.Done():
			return
		case <-inbound:
		case <-checkTimer.C:
			checkDue = true
			pings = min(2*pings, upgradePingsMax)
			checkTimer.Reset(time.Duration(pings) * s.net.opts.Ping)
		}
	}

	c.closeWhenIdle(errUpgraded)
	// The other side keeps only one control connection, so the old one must end first.
	for wait := callHoldIntervalMin; !c.endsWithin(wait); wait = min(2*wait, callHoldIntervalMax) {
		c.holdCalls(c.scaleTimeout(s.net.opts.SuspectAfter / 4)) // far less than a lease
	}

	for _, slot := range s.link.bulkSlots() {
		slot.retire(c.kind)
	}

	// This starts the dial of the new control connection.
	s.peek()
}

// retire gives up a bulk connection of the given kind or a worse one. Its calls finish, and new ones dial again.
func (s *redialingConnSlot) retire(kind ConnKind) {
	s.mu.Lock()
	old := s.conn
	if old == nil || old.kind < kind {
		s.mu.Unlock()
		return
	}
	s.conn = nil
	s.mu.Unlock()
	old.closeWhenIdle(errUpgraded)
}

// isReachable reports whether a connection to the peer can be opened by the worst way given, or a better one.
func (s *redialingConnSlot) isReachable(ctx context.Context, worst ConnKind) bool {
	ctx, cancel := context.WithTimeout(ctx, s.net.ScaleTimeout(s.net.opts.Handshake))
	defer cancel()
	raw, err := s.net.dialPassThrough(ctx, s.peer, s.peer, worst)
	if err != nil {
		return false
	}
	raw.Close()
	return true
}

func (p *outboundConnPool) bulkSlots() (slots []*redialingConnSlot) {
	for i := range p.bulk {
		slots = append(slots, &p.bulk[i])
	}
	return append(slots, &p.expressSlot)
}

// closeWhenIdle makes the connection close at the first moment without a call. It needs no time limit: each call has
// its own.
func (c *conn) closeWhenIdle(cause error) {
	c.mu.Lock()
	c.retireCause = cause
	c.unlockAndCloseIfIdle()
}

// closeRetiredConns ends the replaced bulk connections to or by a peer that has fallen silent. No control connection
// covers them any more, so their calls would wait for Options.FrameTime.
func (n *Net) closeRetiredConns(id cluster.PeerID) {
	n.mu.Lock()
	conns := slices.Collect(maps.Keys(n.conns))
	n.mu.Unlock()
	for _, c := range conns {
		c.mu.Lock()
		retired := c.retireCause != nil
		c.mu.Unlock()
		if retired && c.bulk && (c.peer == id || c.relay == id) {
			c.close(errRetiredConnSilent)
		}
	}
}

// unlockAndCloseIfIdle ends the context before it releases mu, so that no call begins in between.
func (c *conn) unlockAndCloseIfIdle() {
	cause := c.retireCause
	if cause == nil || c.activeCalls > 0 {
		c.mu.Unlock()
		return
	}
	c.cancel(cause)
	c.mu.Unlock()
	c.close(cause)
}

// wasReplaced reports whether the connection has ended to make way for another.
func (c *conn) wasReplaced() bool {
	cause := context.Cause(c.ctx)
	return cause == errUpgraded || cause == errReplaced
}

// holdCalls lets new calls wait until the connection ends, at most for the limit. Overlapping calls would otherwise
// keep it for ever.
func (c *conn) holdCalls(limit time.Duration) {
	held := make(chan struct{})
	c.mu.Lock()
	c.callsResumed = held
	c.mu.Unlock()
	c.endsWithin(limit)
	c.mu.Lock()
	c.callsResumed = nil
	c.mu.Unlock()
	close(held)
}

func (c *conn) endsWithin(limit time.Duration) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	return !clock.Await(c.ctx, timer.C)
}

// hasPendingCalls reports whether calls wait for answers.
func (c *conn) hasPendingCalls() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls) > 0
}
