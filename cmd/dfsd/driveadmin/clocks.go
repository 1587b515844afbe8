package driveadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/peer"
	"dfs/net/wire"
)

const (
	KindClock          = wire.KindAdmin + 70 // asks a peer for its time; that peer needs level.WayBack
	clockTimeout       = time.Second         // time limit for the answer; not stretched, because a status waits for it
	clockQueryInterval = 5 * time.Second     // between two questions to one peer

	readingLifetime = 24 * time.Hour // the clock may have been set since

	// A proposal can reach this peer long after it was stamped. But two proposals hardly have the same long delay. So
	// stamps count only if two of them arrive stampGapMin, and agree within stampSkewMax.
	stampGapMin  = 10 * time.Second
	stampSkewMax = 2 * time.Second

	clocksNamedMax = 3 // peers in a note
)

// wallClockQueryMessage is the empty question, and the answer.
type wallClockQueryMessage struct{ Now int64 }

func (*wallClockQueryMessage) Kind() wire.Kind             { return KindClock }
func (m *wallClockQueryMessage) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *wallClockQueryMessage) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *wallClockQueryMessage) fields(f *wire.FieldCodec) { wire.Ints(f, &m.Now) }

// clockReading is the time that another peer's clock has shown. It stays true when this machine's clock is set.
type clockReading struct {
	wallTime time.Time
	readAt   time.Duration // clock.Boot
}

// offsetFrom returns how far the clock of r is ahead of that of other.
func (r clockReading) offsetFrom(other clockReading) time.Duration {
	return r.wallTime.Add(other.readAt - r.readAt).Sub(other.wallTime)
}

// peerClock is all that is known of one peer's clock. Zero values are unknown.
type peerClock struct {
	reading     clockReading
	firstStamp  clockReading  // of the latest stamps that agree
	lastQueried time.Duration // clock.Boot
}

// ClockSkewMonitor compares the wall clocks of the peers, because each change gets its time from the peer that makes
// it. It asks the peers only for a status. For peers that are away or too old to answer, it uses the stamps of their
// proposals.
type ClockSkewMonitor struct {
	Net *peer.Net
	Now func() time.Time

	mu    sync.Mutex
	peers map[cluster.PeerID]*peerClock
}

var _ state.Subscriber = (*ClockSkewMonitor)(nil)

// ServeClock answers KindClock.
func (c *ClockSkewMonitor) ServeClock(
	context.Context, cluster.PeerID, wire.Kind, wire.UndecodedMessage,
) (wire.Message, error) {
	return &wallClockQueryMessage{c.Now().UnixNano()}, nil
}

// Applied implements state.Subscriber.
func (c *ClockSkewMonitor) Applied(entry state.AppliedEntry) {
	if entry.Stamp.Peer.IsZero() {
		return
	}
	stamp := clockReading{wallTime: time.Unix(0, entry.Stamp.Time), readAt: clock.Boot()}

	c.mu.Lock()
	defer c.mu.Unlock()
	peerState := c.peerLocked(entry.Stamp.Peer)
	if stamp.offsetFrom(peerState.reading).Abs() > clock.SkewMax/2 { // the clock may have been set
		peerState.reading = clockReading{}
	}
	switch {
	case stamp.offsetFrom(peerState.firstStamp).Abs() > stampSkewMax:
		peerState.firstStamp = stamp
	case stamp.readAt-peerState.firstStamp.readAt >= stampGapMin:
		peerState.reading = stamp
	}
}

// Reset implements state.Subscriber.
func (*ClockSkewMonitor) Reset(uint64) {}

// peerLocked returns the knowledge of a peer's clock. The caller holds mu.
func (c *ClockSkewMonitor) peerLocked(id cluster.PeerID) *peerClock {
	if c.peers == nil {
		c.peers = map[cluster.PeerID]*peerClock{}
	}
	if c.peers[id] == nil {
		c.peers[id] = &peerClock{}
	}
	return c.peers[id]
}

// queryPeers reads the clocks of the peers that can answer, unless it has just done so. A status is also shown below
// level.Floor, beside old programs.
func (c *ClockSkewMonitor) queryPeers(ctx context.Context, v cluster.View) {
	var calls sync.WaitGroup
	for _, p := range v.Peers {
		canAnswer := p.ID != v.Self && p.Level >= level.WayBack && p.Seen == cluster.Alive && !c.Net.IsSilent(p.ID)
		if canAnswer && c.beginQuery(p.ID) {
			calls.Go(func() { c.queryPeer(ctx, p.ID) })
		}
	}
	calls.Wait()
}

// beginQuery reports whether it is time to ask a peer again.
func (c *ClockSkewMonitor) beginQuery(id cluster.PeerID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	peerState := c.peerLocked(id)
	if peerState.lastQueried != 0 && clock.Boot()-peerState.lastQueried < clockQueryInterval {
		return false
	}
	peerState.lastQueried = clock.Boot()
	return true
}

func (c *ClockSkewMonitor) queryPeer(ctx context.Context, id cluster.PeerID) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()

	var reply wallClockQueryMessage
	began := clock.Boot()
	err := c.Net.Call(ctx, id, &wallClockQueryMessage{}, &reply)
	took := clock.Boot() - began
	if err != nil || took > clockTimeout { // the timer does not count a suspend
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.peerLocked(id).reading = clockReading{wallTime: time.Unix(0, reply.Now), readAt: began + took/2}
}

// offsets returns how far the known clocks of other members are ahead of this peer's.
func (c *ClockSkewMonitor) offsets(v cluster.View) map[cluster.PeerID]time.Duration {
	ownReading := clockReading{wallTime: c.Now(), readAt: clock.Boot()}
	offsets := map[cluster.PeerID]time.Duration{}

	c.mu.Lock()
	defer c.mu.Unlock()
	for id, known := range c.peers {
		switch {
		case v.Find(id) == nil:
			delete(c.peers, id)
		case id != v.Self && !known.reading.wallTime.IsZero() &&
			ownReading.readAt-known.reading.readAt < readingLifetime:
			offsets[id] = known.reading.offsetFrom(ownReading)
		}
	}
	return offsets
}

// describeSkew names the clocks that differ by more than clock.SkewMax, or returns "".
func (c *ClockSkewMonitor) describeSkew(ctx context.Context, v cluster.View) string {
	c.queryPeers(ctx, v)
	return describeClocks(v, c.offsets(v))
}

// describeClocks names the peers whose clocks differ from this one's. If several others are known, and all of them
// agree against this peer, it names this peer instead.
func describeClocks(v cluster.View, offsets map[cluster.PeerID]time.Duration) string {
	self := v.Find(v.Self)
	if self == nil {
		return ""
	}

	var notes []string
	var skews []time.Duration
	for _, p := range v.Peers {
		if offset := offsets[p.ID]; offset.Abs() > clock.SkewMax {
			skews = append(skews, offset)
			note := fmt.Sprintf("the clock of %s is %s that of %s", p.Name, offsetText(offset), self.Name)
			notes = append(notes, note)
		}
	}

	if len(skews) > 1 && len(skews) == len(offsets) && slices.Max(skews) <= slices.Min(skews)+clock.SkewMax {
		return fmt.Sprintf("the clock of %s is %s those of the other peers", self.Name, offsetText(-skews[0]))
	}
	if more := len(notes) - clocksNamedMax; more > 0 {
		notes = append(notes[:clocksNamedMax], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(notes, "; ")
}

func offsetText(ahead time.Duration) string {
	amount := ahead.Abs().Round(time.Second).String()
	if ahead < 0 {
		return amount + " behind"
	}
	return amount + " ahead of"
}
