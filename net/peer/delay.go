package peer

import (
	"time"

	"dfs/net/cluster"
	"dfs/net/latency"
)

// Delay returns how long a peer often takes to answer a ping, or how long this process itself often has to wait for a
// processor, whichever is longer. See latency.DelayEstimator.
func (n *Net) Delay(id cluster.PeerID) time.Duration {
	if l := n.known(id); l != nil {
		return l.delay()
	}
	return n.pauses.At(time.Duration(n.clock()))
}

func (l *link) delay() time.Duration {
	n := l.control.net
	now := time.Duration(n.clock())
	return max(l.pings.At(now), n.pauses.At(now))
}

// Slowest returns the longest Delay of all peers.
func (n *Net) Slowest() time.Duration { return time.Duration(n.slowest.Load()) }

// Stretch stretches a time limit for work that may depend on any peer.
func (n *Net) Stretch(limit time.Duration) time.Duration { return latency.Stretch(limit, n.Slowest()) }

// stretch stretches a time limit of a connection.
func (c *conn) stretch(limit time.Duration) time.Duration {
	return latency.Stretch(limit, c.net.orCongested(time.Duration(c.delay.Load())))
}

// measureDelays is called at each tick, with the time by which the tick was late.
func (n *Net) measureDelays(now int64, late time.Duration) {
	n.pauses.Took(time.Duration(now), late)
	slowest := n.pauses.At(time.Duration(now))
	n.mu.Lock()
	for _, l := range n.links {
		slowest = max(slowest, l.pings.At(time.Duration(now)))
	}
	n.mu.Unlock()
	n.slowest.Store(int64(slowest))
}

// Slow reports whether the link to a peer is up, but has an unusual Delay or may be full.
func (n *Net) Slow(id cluster.PeerID) bool {
	way, _ := n.Way(id)
	return (way != 0 && n.Delay(id) > latency.Usual) || n.Loaded(id)
}
