// Package simnet is a network in memory. Peers talk without sockets, over links that can be slow, lossy, cut in one
// direction, or down.
//
// It has two forms. A RealTimeNet runs in real time and hands out Endpoints, which are peer.Transports, to test code
// that uses a transport. A VirtualNet has no goroutine and no clock: a simulator sends into it, takes the next event
// out, and sets its virtual time to that event. The same seed gives the same events.
//
// Both keep the contract of net/peer: notices may be lost, but are never duplicated, and never overtake each other on
// the way to the same peer. Messages are encoded and decoded in transit, so the two ends share no memory.
package simnet

import (
	"math/rand/v2"
	"time"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// LinkConditions sets the delay and loss of a link.
type LinkConditions struct {
	Min, Max time.Duration // delay of a message, evenly distributed
	Loss     float64       // share of messages that are lost, 0..1
}

// delay draws the delay of one message.
func (c LinkConditions) delay(rng *rand.Rand) time.Duration {
	if c.Max <= c.Min {
		return c.Min
	}
	return c.Min + time.Duration(rng.Int64N(int64(c.Max-c.Min)))
}

// directedPeerPair is one direction of a link.
type directedPeerPair struct{ from, to cluster.PeerID }

// linkFaults holds the directions that are cut and the peers that are down.
type linkFaults struct {
	cut  map[directedPeerPair]bool
	down map[cluster.PeerID]bool
}

func newLinkFaults() linkFaults {
	return linkFaults{cut: map[directedPeerPair]bool{}, down: map[cluster.PeerID]bool{}}
}

func (l linkFaults) isOpen(from, to cluster.PeerID) bool {
	return !l.down[from] && !l.down[to] && !l.cut[directedPeerPair{from, to}]
}

// encode returns the message as the other end receives it.
func encode(m wire.Message) wire.UndecodedMessage {
	body := wire.UndecodedMessage{Fields: m.Append(nil)}
	if bulk, ok := m.(wire.BulkMessage); ok {
		for _, p := range bulk.Payload() {
			body.Payload = append(body.Payload, p...)
		}
	}
	return body
}
