package peer

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
)

// TrafficStats count the traffic between this peer and another one since this peer started.
type TrafficStats struct {
	Peer           cluster.PeerID
	Sent, Received uint64        // bytes, over all connections
	Relayed        uint64        // of those, bytes that a third peer copied
	Reconnects     uint64        // how often the control link was opened again
	Blocks         latency.Stats // answered requests of this peer for blocks
	Unanswered     uint64        // other such requests: the peer was out of reach, or too slow
}

// peerTrafficCounters collects the TrafficStats of one peer. Its methods may be called concurrently.
type peerTrafficCounters struct {
	sent, received, relayed, controlDials, unanswered atomic.Uint64
	blockLatency                                      latency.Histogram
	// the latest conn.lastTransferAt of its bulk connections
	lastTransferAt atomic.Int64
	lastStreamedAt atomic.Int64 // see Net.IsStreaming
}

// recordRequest counts a request for blocks. An error that the other peer returned is an answer, too.
func (c *peerTrafficCounters) recordRequest(took time.Duration, err error) {
	switch fault.KindOf(err) {
	case fault.Canceled: // nobody waits for it any more
	case fault.Unreachable, fault.Timeout:
		c.unanswered.Add(1)
	default:
		c.blockLatency.Observe(took)
	}
}

// trafficCountersByPeer has the counters for each peer with which this one has had a connection. The zero value is
// ready.
type trafficCountersByPeer struct {
	mu     sync.Mutex
	byPeer map[cluster.PeerID]*peerTrafficCounters
}

func (t *trafficCountersByPeer) forPeer(id cluster.PeerID) *peerTrafficCounters {
	t.mu.Lock()
	defer t.mu.Unlock()
	counters := t.byPeer[id]
	if counters == nil {
		if t.byPeer == nil {
			t.byPeer = map[cluster.PeerID]*peerTrafficCounters{}
		}
		counters = &peerTrafficCounters{}
		t.byPeer[id] = counters
	}
	return counters
}

// forgetDisallowed forgets peers that are no members any more.
func (t *trafficCountersByPeer) forgetDisallowed(allowed func(cluster.PeerID) bool) {
	t.mu.Lock()
	ids := slices.Collect(maps.Keys(t.byPeer))
	t.mu.Unlock()

	// allowed is a callback, so it runs without the mutex.
	ids = slices.DeleteFunc(ids, allowed)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range ids {
		delete(t.byPeer, id)
	}
}

// TrafficStats returns the statistics of all peers, by id.
func (n *Net) TrafficStats() []TrafficStats {
	n.counters.mu.Lock()
	defer n.counters.mu.Unlock()
	out := make([]TrafficStats, 0, len(n.counters.byPeer))
	for id, counters := range n.counters.byPeer {
		out = append(out, TrafficStats{
			Peer:       id,
			Sent:       counters.sent.Load(),
			Received:   counters.received.Load(),
			Relayed:    counters.relayed.Load(),
			Reconnects: max(counters.controlDials.Load(), 1) - 1,
			Blocks:     counters.blockLatency.Stats(),
			Unanswered: counters.unanswered.Load(),
		})
	}
	slices.SortFunc(out, func(a, b TrafficStats) int { return a.Peer.Compare(b.Peer) })
	return out
}
