package placement

import (
	"slices"
	"strings"

	"dfs/net/cluster"
)

// freeShareDivisor is the share of each peer, as a divisor of its capacity, that data moved by the cluster itself
// leaves free: a member that is away may come back, and programs go on writing.
const freeShareDivisor = 10

// WithFreeReserve returns v with that share in the reserve of each peer.
func WithFreeReserve(v cluster.View) cluster.View {
	v.Peers = slices.Clone(v.Peers)
	for i := range v.Peers {
		p := &v.Peers[i]
		p.Reserve = max(p.Reserve, p.Capacity/freeShareDivisor)
	}
	return v
}

// RepairSpaceDemand is data for which repair needs room.
type RepairSpaceDemand struct {
	Bytes    int64            // on each of its peers
	From, To []cluster.PeerID // the peers that have it, and those that may take a further piece
	Pieces   int              // how many of To must do so
	Growth   float64          // the room that each of these needs, as a multiple of Bytes
	Crowded  bool             // it has all pieces, but too close together
}

// RepairNeedOf describes the repair of data with a goal, of which each of the peers has the given bytes.
func (c *RedundancyChecker) RepairNeedOf(goal RedundancyGoal, peers []cluster.PeerID, bytes int64) RepairSpaceDemand {
	v := c.Verdict(goal, peers)
	demand := RepairSpaceDemand{Bytes: bytes, From: peers, Pieces: v.Want - v.Have, Growth: 1}
	tooWide := goal.Parity > 0 && v.Want > len(c.countedMembers) // replicas take the place of its shards
	for _, member := range c.countedMembers {
		if tooWide || !slices.Contains(peers, member.ID) {
			demand.To = append(demand.To, member.ID)
		}
	}
	if v.Crowded > 0 {
		_, demand.To = c.FindUncrowdingMove(goal, peers)
		demand.Pieces = v.Crowded
		demand.Crowded = true
	} else if tooWide {
		demand.Pieces = max(1, min(int(goal.Parity)+1, len(c.countedMembers)))
		demand.Growth = max(0, float64(goal.Data)-float64(v.Have)/float64(demand.Pieces))
	}
	demand.Pieces = min(demand.Pieces, len(demand.To))
	return demand
}

// SimulateRepair returns v as repair would leave it, and the part of the demands that would not fit. Peers whose room
// is not IsRoomKnown take any amount. Data that no present peer has is left out.
func SimulateRepair(v cluster.View, demands []RepairSpaceDemand) (_ cluster.View, unplaced []RepairSpaceDemand) {
	v.Peers = slices.Clone(v.Peers)
	byFewestChoices := func(a, b RepairSpaceDemand) int { return (len(a.To) - a.Pieces) - (len(b.To) - b.Pieces) }

	// Data with the fewest choices is placed first, before other data takes its room.
	for _, need := range slices.SortedStableFunc(slices.Values(demands), byFewestChoices) {
		if !need.place(&v) {
			unplaced = append(unplaced, need)
		}
	}
	return v, unplaced
}

// place adds as much of d as fits to the peers with the most room, and reports whether that was all.
func (d *RepairSpaceDemand) place(v *cluster.View) bool {
	readable := false
	hasDeadHolder := false
	for _, id := range d.From {
		if p := v.Find(id); p != nil {
			readable = readable || p.Seen != cluster.Dead
			hasDeadHolder = hasDeadHolder || (p.State == cluster.Dead && !p.NoStore)
		}
	}

	bytesPerPiece := int64(float64(d.Bytes) * d.Growth)
	if !readable || bytesPerPiece == 0 {
		return true
	}

	neededBytes := bytesPerPiece * int64(d.Pieces)
	rooms := map[*cluster.Peer]int64{}
	maxRoom := int64(0)
	for _, id := range d.To {
		p := v.Find(id)
		if !IsRoomKnown(p) {
			neededBytes -= bytesPerPiece
			continue
		}
		rooms[p] = Room(p)
		if hasDeadHolder {
			rooms[p] -= max(0, p.Capacity/freeShareDivisor-p.Reserve)
		}
		maxRoom = max(maxRoom, rooms[p])
	}

	bytesFittingAbove := func(level int64) (sum int64) {
		for _, r := range rooms {
			sum += min(bytesPerPiece, max(0, r-level))
		}
		return sum
	}

	roomToKeep := int64(0) // the most room that the receivers can keep
	for roomToKeep < maxRoom {
		if mid := (roomToKeep + maxRoom + 1) / 2; bytesFittingAbove(mid) >= neededBytes {
			roomToKeep = mid
		} else {
			maxRoom = mid - 1
		}
	}

	for p, r := range rooms {
		p.Stored += min(bytesPerPiece, max(0, r-roomToKeep))
	}
	return bytesFittingAbove(min(bytesPerPiece, largestExtent)) >= neededBytes
}

// IsRoomKnown reports whether p's last report shows all the room that it has. It does not if p or one of its disks is
// away.
func IsRoomKnown(p *cluster.Peer) bool {
	return p.Available() && p.Capacity > 0 && !p.DiskAway &&
		(p.Trouble == "" || strings.HasPrefix(p.Trouble, TroubleNearlyFull))
}
