package peer

import (
	"time"

	"dfs/net/latency"
)

// A link that carries nothing is idle: it is pinged seldom. Otherwise the pings of an idle cluster would grow with the
// square of its size. The first tick after a use pings the link, so a call finds a silent peer as early as on a link
// that was pinged all the time.

const (
	initialPings = 30 // a new control link is pinged at this many ticks, which measures its round trip
	idleTicks    = 5  // all idle control links of a peer together get one ping in this many ticks
)

// idlePingInterval returns the time between two pings of an idle connection, given this peer's number of links. The
// other side closes a connection that is silent for Options.Idle.
func (opts *Options) idlePingInterval(bulk bool, links int) time.Duration {
	longest := opts.Idle * 2 / 3
	if bulk {
		return longest
	}
	return min(time.Duration(links)*idleTicks*opts.Ping, longest)
}

// isPingDue reports whether a connection that this side has dialled is pinged at this tick.
func (c *conn) isPingDue(now int64, links int) bool {
	n := c.net
	l := c.link
	sinceLastPing := time.Duration(now - c.lastPingAt.Load())
	if c.bulk {
		return sinceLastPing >= n.opts.idlePingInterval(true, links) ||
			(sinceLastPing >= bulkPingRatio*n.opts.Ping && c.hasPendingCalls())
	}

	// On standby a link is pinged only while a call waits, or to keep it open.
	if c.pingsSent.Load() >= initialPings && n.opts.Standby(c.peer) {
		return l.activeCalls.Load() > 0 || sinceLastPing >= n.opts.idlePingInterval(true, links)
	}

	used := l.usedSinceTick.Swap(false) || l.activeCalls.Load() > 0
	slow := max(time.Duration(c.lastPingRTT.Load()), l.pingDelays.Estimate(time.Duration(now))) > latency.Usual
	// A peer that others cannot dial shows them by its pings that they may ask it to dial, see Net.inboundControl.
	mustStayActive := c.kind != Direct || n.maybeUndialable(now)
	return used || slow || mustStayActive || c.pingsSent.Load() < initialPings ||
		sinceLastPing >= n.opts.idlePingInterval(false, links) ||
		n.opts.Doubted(c.peer)
}
