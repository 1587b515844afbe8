// Package balance decides which replicas and shards move, so that all peers become equally full in percent of their own
// capacities. It only computes: a Plan gets the state of the peers and one extent after the other, and returns the
// moves. The leader carries them out (fs/rewrite). The simulation of redundancy does the same in virtual time.
package balance

import (
	"math"
	"time"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

// Conditions for the start and end of automatic balancing. StartSpread is larger than StopSpread, so that balancing
// does not start again at once.
const (
	StartSpread = 0.10             // it starts when the fills of two peers differ by this share of the capacity
	StartAfter  = 10 * time.Minute // for this time
	StopSpread  = 0.02             // it ends when they differ by no more than this
)

// Plan knows how much each peer must give or take. It takes its own decisions into account.
type Plan struct {
	view    cluster.View
	checker *placement.RedundancyChecker
	loads   []peerLoad // of the peers in view
}

// peerLoad is how much a peer holds, and how much it should hold.
type peerLoad struct {
	takesPart              bool // it takes part in balancing
	storedBytes, goalBytes int64
	capacity, limitBytes   int64   // it takes no more than limitBytes
	unscannedBytes         int64   // bytes on the peer whose extents the plan has not seen yet
	owedBytes              float64 // bytes that the peer should have given by now and has not
	giveThreshold          float64 // it gives an extent if owedBytes is at least this share of the extent's size
}

// NewPlan creates a plan for the peers in v. A peer holds at most one replica or shard of each extent. perPeerMax is
// the maximum of bytes that this allows; 0 is no limit.
func NewPlan(v cluster.View, perPeerMax int64) *Plan {
	p := &Plan{
		view:    placement.WithFreeReserve(v),
		checker: placement.RedundancyCheckerFor(v),
		loads:   make([]peerLoad, len(v.Peers)),
	}
	for i := range p.view.Peers {
		peer := &p.view.Peers[i]
		l := peerLoad{
			takesPart:   takesPart(peer) && !v.Far(peer.ID),
			capacity:    peer.Capacity,
			storedBytes: peer.Stored + peer.InFlight,
		}
		l.unscannedBytes = l.storedBytes
		l.limitBytes = max(l.storedBytes, peer.Capacity-peer.Reserve)
		// If many peers must each give less than one extent, the right number of them gives one.
		_, l.giveThreshold = math.Modf(float64(i+1) * math.Phi)
		p.loads[i] = l
	}
	p.setGoals(perPeerMax)
	return p
}

// takesPart reports whether data may move from and to a peer: it is present and healthy, and neither drained nor in
// maintenance.
func takesPart(p *cluster.Peer) bool {
	return p.State == cluster.Alive && p.Seen == cluster.Alive && p.Capacity > 0 && p.Trouble == "" && !p.InMaintenance
}

// setGoals computes how full all peers will be at the end, and from that how much each one will hold. If a peer cannot
// hold that much, it gets what it can hold, and the others share the rest.
func (p *Plan) setGoals(perPeerMax int64) {
	total := int64(0)
	for i := range p.loads {
		l := &p.loads[i]
		l.goalBytes = l.limitBytes
		if perPeerMax > 0 {
			l.goalBytes = max(l.storedBytes, min(l.goalBytes, perPeerMax))
		}
		if l.takesPart {
			total += l.storedBytes
		}
	}

	// Bisection finds the fill at which the peers together hold all stored bytes.
	bytesAtFill := func(fill float64) (sum int64) {
		for _, l := range p.loads {
			if l.takesPart {
				sum += min(l.goalBytes, int64(fill*float64(l.capacity)))
			}
		}
		return sum
	}

	low := 0.0
	high := 1.0
	for bytesAtFill(high) < total && high < 1<<20 {
		high *= 2
	}
	for range 50 {
		if mid := (low + high) / 2; bytesAtFill(mid) < total {
			low = mid
		} else {
			high = mid
		}
	}

	for i := range p.loads {
		l := &p.loads[i]
		l.goalBytes = min(l.goalBytes, int64(high*float64(l.capacity)))
	}
}

// excess returns how far a peer that holds stored bytes is above its goal, as a share of its capacity.
func (l *peerLoad) excess(stored int64) float64 {
	return float64(stored-l.goalBytes) / float64(l.capacity)
}

// Spread returns the difference in fill between the peers that are farthest above and farthest below their goals. If
// all can reach their goals, it is the difference between the fullest and the emptiest peer.
func (p *Plan) Spread() float64 {
	low := 0.0
	high := 0.0
	for i := range p.loads {
		if l := &p.loads[i]; l.takesPart {
			low = min(low, l.excess(l.storedBytes))
			high = max(high, l.excess(l.storedBytes))
		}
	}
	return high - low
}

// BytesLeft returns how many bytes still have to move.
func (p *Plan) BytesLeft() (bytes int64) {
	for i := range p.loads {
		if l := &p.loads[i]; l.takesPart {
			bytes += max(0, l.goalBytes-l.storedBytes)
		}
	}
	return bytes
}

// Stored returns how much a peer will hold after all moves that were decided.
func (p *Plan) Stored(id cluster.PeerID) int64 {
	if i := p.view.Position(id); i >= 0 {
		return p.loads[i].storedBytes
	}
	return 0
}
