package placement

import (
	"slices"

	"dfs/net/cluster"
)

// RedundancyGoal is the part of a layout that says where one piece of data must be.
type RedundancyGoal struct {
	Copies       uint8 // of replicated data; 0: auto
	Zones        uint8 // that are enough for replicas; 0: as many as possible
	Data, Parity uint8 // of a stripe, which always uses as many zones as possible; 0: replicas
	Version      bool  // only a version in the trash needs the replicas: far members keep theirs, but get none
}

// Goal returns the goal of replicas under l. Data that is to become a stripe is spread like one.
func (l Layout) Goal() RedundancyGoal {
	if l.IsStriped() {
		return RedundancyGoal{Copies: l.Replicas()}
	}
	return RedundancyGoal{Copies: l.Copies, Zones: l.Zones}
}

// GoalOf returns the goal of data at a location in a file with the layout l.
func (l Layout) GoalOf(loc ExtentLocation) RedundancyGoal {
	if loc.IsStriped() {
		return RedundancyGoal{Data: loc.Data, Parity: loc.Parity}
	}
	return l.Goal()
}

// FailureDomainOverlap says what a replica or shard has in common with the others of its extent or stripe. Less is
// better.
type FailureDomainOverlap uint8

const (
	sharesZone   FailureDomainOverlap = 1 << iota // and more zones are wanted
	sharesHost                                    // and there are more machines
	overloadZone                                  // the stripe would not survive the loss of this zone
	overloadHost                                  // likewise for the machine
)

// IsWorseThan reports whether o has a weakness that before does not have.
func (o FailureDomainOverlap) IsWorseThan(before FailureDomainOverlap) bool { return o&^before != 0 }

// spreadRule is the rule by which replicas or shards are kept apart.
type spreadRule struct {
	wantedHosts, wantedZones           int // no more different ones than these are wanted
	shardsPerHostMax, shardsPerZoneMax int // most shards in one of them; 0: no limit
}

func sameZone(a, b *cluster.Member) bool { return a.Zone == b.Zone }

// sameHost reports whether two members run on one machine. A member that reports none counts as alone on its machine.
func sameHost(a, b *cluster.Member) bool { return (a.Host == b.Host && a.Host != "") || a.ID == b.ID }

// crowding returns the crowding of a piece on m, if the other pieces are on otherHolders.
func (s spreadRule) crowding(otherHolders []*cluster.Member, m *cluster.Member) (c FailureDomainOverlap) {
	if n := countSame(otherHolders, m, sameZone); n > 0 {
		if countDistinct(otherHolders, sameZone) < s.wantedZones {
			c |= sharesZone
		}
		if s.shardsPerZoneMax > 0 && n >= s.shardsPerZoneMax {
			c |= overloadZone
		}
	}
	if n := countSame(otherHolders, m, sameHost); n > 0 {
		if countDistinct(otherHolders, sameHost) < s.wantedHosts {
			c |= sharesHost
		}
		if s.shardsPerHostMax > 0 && n >= s.shardsPerHostMax {
			c |= overloadHost
		}
	}
	return c
}

// bestSwap returns a piece in set, and the candidate that would take it with the largest gain. Each swap lowers the sum
// of the crowdings in the order in which the pieces were added, so swaps always end.
func (s spreadRule) bestSwap(set, candidates []*cluster.Member) (index int, to *cluster.Member) {
	var buffer [8]*cluster.Member
	gain := 0
	for i, m := range set {
		rest := append(append(buffer[:0], set[:i]...), set[i+1:]...)
		current := int(s.crowding(rest, m))
		if current <= gain {
			continue
		}
		for _, c := range candidates {
			if g := current - int(s.crowding(rest, c)); g > gain && !slices.Contains(set, c) {
				index = i
				to = c
				gain = g
			}
		}
	}
	return index, to
}

// countSame returns how many members of list are in the same machine or zone as m.
func countSame(list []*cluster.Member, m *cluster.Member, same func(a, b *cluster.Member) bool) (n int) {
	for _, o := range list {
		if same(o, m) {
			n++
		}
	}
	return n
}

// countDistinct returns the number of machines or zones in list.
func countDistinct(list []*cluster.Member, same func(a, b *cluster.Member) bool) (n int) {
	for i, m := range list {
		if countSame(list[:i], m, same) == 0 {
			n++
		}
	}
	return n
}

// shardsPerDomainMax returns the most shards of a stripe that one machine or zone may have, so that the stripe survives
// its loss. sizes has the number of members in each. If they do not allow such a stripe, there is no limit, and it
// returns 0.
func shardsPerDomainMax(g RedundancyGoal, sizes []int) int {
	room := 0
	for _, n := range sizes {
		room += min(n, int(g.Parity))
	}
	if room < int(g.Data)+int(g.Parity) {
		return 0
	}
	return int(g.Parity)
}
