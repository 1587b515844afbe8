package peer

import (
	"time"

	"dfs/net/cluster"
	"dfs/net/latency"
)

// Delay returns how long a peer often takes to answer a ping, or how long this process itself often has to wait for a
// processor, whichever is longer. See latency.DelayEstimator.
func (n *Net) Delay(id cluster.PeerID) time.Duration {
	if l := n.findLink(id); l != nil {
		return l.delay()
	}
	return n.processPauses.Estimate(time.Duration(n.clock()))
}

func (p *outboundConnPool) delay() time.Duration {
	n := p.control.net
	now := time.Duration(n.clock())
	return max(p.pingDelays.Estimate(now), n.processPauses.Estimate(now))
}

// SlowestDelay returns the longest Delay of all peers.
func (n *Net) SlowestDelay() time.Duration { return time.Duration(n.slowestDelay.Load()) }

// ScaleTimeout lengthens a time limit for work that may depend on any peer.
func (n *Net) ScaleTimeout(limit time.Duration) time.Duration {
	return latency.ScaleTimeout(limit, n.SlowestDelay())
}

// scaleTimeout lengthens a time limit of a connection.
func (c *conn) scaleTimeout(limit time.Duration) time.Duration {
	return latency.ScaleTimeout(limit, c.net.effectiveDelay(time.Duration(c.delay.Load())))
}

// measureDelays is called at each tick, with the time by which the tick was late.
func (n *Net) measureDelays(now int64, tickDelay time.Duration) {
	n.processPauses.Observe(time.Duration(now), tickDelay)
	slowest := n.processPauses.Estimate(time.Duration(now))
	n.mu.Lock()
	for _, l := range n.links {
		slowest = max(slowest, l.pingDelays.Estimate(time.Duration(now)))
	}
	n.mu.Unlock()
	n.slowestDelay.Store(int64(slowest))
}

// IsSlow reports whether the link to a peer is up, but has an unusual Delay or may be full.
func (n *Net) IsSlow(id cluster.PeerID) bool {
	kind, _ := n.ConnKindTo(id)
	return (kind != 0 && n.Delay(id) > latency.Usual) || n.IsLoaded(id)
}
