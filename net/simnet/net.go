package simnet

import (
	"container/heap"
	"math/rand/v2"
	"time"

	"dfs/cluster"
	"dfs/net/wire"
)

// Event is the arrival of one notice.
type Event struct {
	At       time.Duration // virtual time of the arrival
	From, To cluster.PeerID
	Kind     wire.Kind
	Body     wire.Body
}

// Net is a network in virtual time, for a simulator with one thread. The caller owns the clock: it passes now to
// Send, and sets its clock to the time of each event it takes out.
type Net struct {
	rng     *rand.Rand
	links   links
	weather Conditions
	events  queue
	order   uint64 // number of notices sent; orders events of the same time
	// arrival of the latest notice in each direction; the next one does not arrive earlier
	last map[way]time.Duration
}

// NewNet returns a network without delays or losses. rng draws both; no other goroutine may use it.
func NewNet(rng *rand.Rand) *Net {
	return &Net{rng: rng, links: newLinks(), last: map[way]time.Duration{}}
}

// SetConditions sets how all links treat notices from now on.
func (n *Net) SetConditions(w Conditions) { n.weather = w }

// Cut drops every notice from one peer to another, including those in flight, until Heal.
func (n *Net) Cut(from, to cluster.PeerID) { n.links.cut[way{from, to}] = true }

// Down drops every notice from and to a peer, including those in flight, until Up.
func (n *Net) Down(id cluster.PeerID) { n.links.down[id] = true }

// Up ends Down. Notices still in flight arrive then, unless Forget drops them.
func (n *Net) Up(id cluster.PeerID) { delete(n.links.down, id) }

// Heal opens every link that was Cut.
func (n *Net) Heal() { n.links.cut = map[way]bool{} }

// Open reports whether a message from one peer would reach the other.
func (n *Net) Open(from, to cluster.PeerID) bool { return n.links.open(from, to) }

// Send starts the delivery of a notice, or drops it.
func (n *Net) Send(now time.Duration, from, to cluster.PeerID, m wire.Message) {
	if !n.links.open(from, to) || n.weather.Loss > 0 && n.rng.Float64() < n.weather.Loss {
		return
	}
	at := max(now+n.weather.delay(n.rng), n.last[way{from, to}])
	n.last[way{from, to}] = at
	n.order++
	heap.Push(&n.events, queued{Event{at, from, to, m.Kind(), encode(m)}, n.order})
}

// Due returns the time of the next event, if there is one.
func (n *Net) Due() (at time.Duration, ok bool) {
	n.drop()
	if len(n.events) == 0 {
		return 0, false
	}
	return n.events[0].At, true
}

// Next removes and returns the next event.
func (n *Net) Next() (Event, bool) {
	n.drop()
	if len(n.events) == 0 {
		return Event{}, false
	}
	return heap.Pop(&n.events).(queued).Event, true
}

// drop removes the next events as long as their direction is closed.
func (n *Net) drop() {
	for len(n.events) > 0 && !n.links.open(n.events[0].From, n.events[0].To) {
		heap.Pop(&n.events)
	}
}

// Forget drops every notice in flight from or to a peer whose process ended.
func (n *Net) Forget(id cluster.PeerID) {
	kept := n.events[:0]
	for _, e := range n.events {
		if e.From != id && e.To != id {
			kept = append(kept, e)
		}
	}
	n.events = kept
	heap.Init(&n.events)
}

type queued struct {
	Event
	order uint64
}

// queue is a heap ordered by arrival, then by sending.
type queue []queued

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	return q[i].At < q[j].At || q[i].At == q[j].At && q[i].order < q[j].order
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)   { *q = append(*q, x.(queued)) }
func (q *queue) Pop() any {
	old := *q
	last := old[len(old)-1]
	*q = old[:len(old)-1]
	return last
}
