// Package simnet is a network in memory. Peers talk without sockets, over links that can be slow, lossy, cut in one
// direction, or down.
//
// It has two forms. A Loop runs in real time and hands out Ports, which are peer.Transports, to test code that uses a
// transport. A Net has no goroutine and no clock: a simulator sends into it, takes the next event out, and sets its
// virtual time to that event. The same seed gives the same events.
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

// Conditions sets the delay and loss of a link.
type Conditions struct {
	Min, Max time.Duration // delay of a message, evenly distributed
	Loss     float64       // share of messages that are lost, 0..1
}

// delay draws the delay of one message.
func (w Conditions) delay(rng *rand.Rand) time.Duration {
	if w.Max <= w.Min {
		return w.Min
	}
	return w.Min + time.Duration(rng.Int64N(int64(w.Max-w.Min)))
}

// way is one direction of a link.
type way struct{ from, to cluster.PeerID }

// links holds the directions that are cut and the peers that are down.
type links struct {
	cut  map[way]bool
	down map[cluster.PeerID]bool
}

func newLinks() links {
	return links{cut: map[way]bool{}, down: map[cluster.PeerID]bool{}}
}

func (l links) open(from, to cluster.PeerID) bool {
	return !l.down[from] && !l.down[to] && !l.cut[way{from, to}]
}

// encode returns the message as the other end receives it.
func encode(m wire.Message) wire.Body {
	body := wire.Body{Fields: m.Append(nil)}
	if bulk, ok := m.(wire.Bulk); ok {
		for _, p := range bulk.Payload() {
			body.Payload = append(body.Payload, p...)
		}
	}
	return body
}
