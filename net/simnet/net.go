package simnet

import (
	"math/rand/v2"
	"time"

	"dfs/net/clock/agenda"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// NoticeArrival is the arrival of one notice.
type NoticeArrival struct {
	At       time.Duration // virtual time of the arrival
	From, To cluster.PeerID
	Kind     wire.Kind
	Body     wire.UndecodedMessage
}

// VirtualNet is a network in virtual time, for a simulator with one thread. The caller owns the clock: it passes now to
// Send, and sets its clock to the time of each event it takes out.
type VirtualNet struct {
	rng        *rand.Rand
	links      linkFaults
	conditions LinkConditions
	events     agenda.Queue[NoticeArrival]
	// arrival of the latest notice in each direction; the next one does not arrive earlier
	lastArrival map[directedPeerPair]time.Duration
}

// NewVirtualNet returns a network without delays or losses. rng draws both; no other goroutine may use it.
func NewVirtualNet(rng *rand.Rand) *VirtualNet {
	return &VirtualNet{rng: rng, links: newLinkFaults(), lastArrival: map[directedPeerPair]time.Duration{}}
}

// SetConditions sets how all links treat notices from now on.
func (n *VirtualNet) SetConditions(conditions LinkConditions) { n.conditions = conditions }

// Cut drops every notice from one peer to another, including those in flight, until Heal.
func (n *VirtualNet) Cut(from, to cluster.PeerID) { n.links.cut[directedPeerPair{from, to}] = true }

// Down drops every notice from and to a peer, including those in flight, until Up.
func (n *VirtualNet) Down(id cluster.PeerID) { n.links.down[id] = true }

// Up ends Down. Notices still in flight arrive then, unless Forget drops them.
func (n *VirtualNet) Up(id cluster.PeerID) { delete(n.links.down, id) }

// Heal opens every link that was Cut.
func (n *VirtualNet) Heal() { n.links.cut = map[directedPeerPair]bool{} }

// IsOpen reports whether a message from one peer would reach the other.
func (n *VirtualNet) IsOpen(from, to cluster.PeerID) bool { return n.links.isOpen(from, to) }

// Send starts the delivery of a notice, or drops it.
func (n *VirtualNet) Send(now time.Duration, from, to cluster.PeerID, m wire.Message) {
	if !n.links.isOpen(from, to) || (n.conditions.Loss > 0 && n.rng.Float64() < n.conditions.Loss) {
		return
	}
	at := max(now+n.conditions.delay(n.rng), n.lastArrival[directedPeerPair{from, to}])
	n.lastArrival[directedPeerPair{from, to}] = at
	n.events.Add(at, NoticeArrival{at, from, to, m.Kind(), encode(m)})
}

// NextEventTime returns the time of the next event, if there is one. It drops earlier events whose direction is closed.
func (n *VirtualNet) NextEventTime() (at time.Duration, ok bool) {
	for {
		e, ok := n.events.Peek()
		if !ok || n.links.isOpen(e.What.From, e.What.To) {
			return e.At, ok
		}
		n.events.Pop()
	}
}

// Next removes and returns the next event.
func (n *VirtualNet) Next() (NoticeArrival, bool) {
	if _, ok := n.NextEventTime(); !ok {
		return NoticeArrival{}, false
	}
	return n.events.Pop().What, true
}

// Forget drops every notice in flight from or to a peer whose process ended.
func (n *VirtualNet) Forget(id cluster.PeerID) {
	n.events.DeleteFunc(func(e NoticeArrival) bool { return e.From == id || e.To == id })
}
