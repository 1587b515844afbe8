package placement

import (
	"maps"
	"slices"

	"dfs/net/cluster"
)

// RedundancyChecker compares where data is with where its layout wants it: on different peers, and on different
// machines and zones as far as the members offer them. Everything that calls data safe, and everything that repairs it,
// asks a RedundancyChecker.
//
// It knows only the facts of the log. A member that is away for a moment still counts. Far members do not
// count: a verdict lists their replicas separately.
type RedundancyChecker struct {
	countedByID          map[cluster.PeerID]*cluster.Member // those that count
	countedMembers       []*cluster.Member                  // the same as a list
	hostSizes, zoneSizes []int                              // number of them in each machine and zone

	// The same with the members that were declared dead. A layout that names a number of zones waits for them.
	awaitedMembers []*cluster.Member
	awaitedZones   int

	// Members that are being drained may store again, so they do not lower the default number of copies.
	drainingPeers []cluster.PeerID

	clusterSize int // the members from which a layout without a number of copies takes it

	farPeers []cluster.PeerID // see FarMembers
	farZones []string         // their zones
}

// NewRedundancyChecker returns the checker for a cluster with these members.
func NewRedundancyChecker(members []cluster.Member) *RedundancyChecker {
	checker := &RedundancyChecker{countedByID: make(map[cluster.PeerID]*cluster.Member, len(members))}
	hosts := map[string]int{}
	zones := map[string]int{}
	awaitedZones := map[string]bool{}
	anyNear := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Near() })

	for i := range members {
		m := &members[i]
		if anyNear && m.CopyLater > 0 && m.Awaited() {
			checker.farPeers = append(checker.farPeers, m.ID)
			checker.farZones = append(checker.farZones, m.Zone)
			continue
		}
		if m.Awaited() {
			checker.awaitedMembers = append(checker.awaitedMembers, m)
			awaitedZones[m.Zone] = true
		}
		if m.State == cluster.Draining && !m.NoStore {
			checker.drainingPeers = append(checker.drainingPeers, m.ID)
		}

		if !m.Counts() {
			continue
		}
		checker.countedByID[m.ID] = m
		checker.countedMembers = append(checker.countedMembers, m)
		zones[m.Zone]++
		if m.Host == "" {
			checker.hostSizes = append(checker.hostSizes, 1)
		} else {
			hosts[m.Host]++
		}
	}

	checker.hostSizes = slices.AppendSeq(checker.hostSizes, maps.Values(hosts))
	checker.zoneSizes = slices.Collect(maps.Values(zones))
	checker.awaitedZones = len(awaitedZones)
	checker.clusterSize = len(checker.countedMembers) + len(checker.drainingPeers)
	return checker
}

// RedundancyCheckerFor returns the checker for the members in v.
func RedundancyCheckerFor(v cluster.View) *RedundancyChecker {
	members := make([]cluster.Member, len(v.Peers))
	for i := range v.Peers {
		members[i] = v.Peers[i].Member
	}
	return NewRedundancyChecker(members)
}

// WithAbsent returns the checker for promises to the user. It asks for as many copies as if the members that were
// declared dead were back. So one copy is not enough while one of two peers is off, although repair can do no more.
func (c *RedundancyChecker) WithAbsent() *RedundancyChecker {
	widened := *c
	widened.clusterSize = len(c.awaitedMembers) + len(c.drainingPeers)
	return &widened
}

// TargetCopies returns the number of replicas that a layout asks of the near members.
func (c *RedundancyChecker) TargetCopies(l Layout) int {
	n := TargetCopies(l, c.clusterSize)
	return max(min(n, len(c.awaitedMembers)), n-len(c.farPeers))
}

// HasTooFewMembers reports whether the members cannot hold the replicas of a layout, even when the dead ones are back.
func (c *RedundancyChecker) HasTooFewMembers(l Layout) bool {
	return len(c.awaitedMembers) < c.WithAbsent().TargetCopies(l)
}

// NeedsDrained reports whether data must not be written anew, because a drained member has a piece of it, and the
// others are too few to keep it as safe.
func (c *RedundancyChecker) NeedsDrained(l Layout, loc ExtentLocation) bool {
	drained := 0
	for _, id := range loc.Peers {
		if slices.Contains(c.drainingPeers, id) {
			drained++
		}
	}
	replicaEquivalents := drained + len(c.countingMembers(loc.Peers)) // in replicas
	if loc.IsStriped() {
		replicaEquivalents -= int(loc.Data) - 1
	}
	return drained > 0 && len(c.countedMembers) < min(replicaEquivalents, c.TargetCopies(l))
}

// IsMetadataSafe reports whether the names and maps of files with a layout are safe in the logs of the given peers. If
// the bytes are to survive the loss of a peer, two storing members must have them.
func (c *RedundancyChecker) IsMetadataSafe(l Layout, logHolders []cluster.PeerID) bool {
	holderCount := 0
	for _, m := range c.awaitedMembers {
		if slices.Contains(logHolders, m.ID) {
			holderCount++
		}
	}
	return holderCount >= 2 || c.TargetCopies(l) < 2
}

// MemberCount returns the number of members whose replicas count.
func (c *RedundancyChecker) MemberCount() int { return len(c.countedMembers) }

// ZoneCount returns the number of zones that these members are in.
func (c *RedundancyChecker) ZoneCount() int { return len(c.zoneSizes) }

// Counts reports whether the replicas on a peer count.
func (c *RedundancyChecker) Counts(id cluster.PeerID) bool { return c.countedByID[id] != nil }

// RedundancyVerdict is the judgement of one extent or stripe. Its pieces are the replicas or the shards.
type RedundancyVerdict struct {
	Have int // pieces on members that count
	Want int // pieces that the goal asks for, which may be more than there are members
	Need int // pieces that a read needs
	// Crowded is the number of pieces that belong on another machine or in another zone. It is 0 while some are
	// missing.
	Crowded int
	// Repairable says that it is not safe, and that the members could make it safer.
	Repairable bool
	// Of the far members that should have a replica, Far have it and Late do not. The other fields leave them out.
	Far, Late int
}

// Safe reports whether the data is where its layout wants it on the near members.
func (v RedundancyVerdict) Safe() bool { return v.Have >= v.Want && v.Crowded == 0 }

// Durable reports whether the data is safe, and has reached the far members.
func (v RedundancyVerdict) Durable() bool { return v.Safe() && v.Late == 0 }

// SparePieces returns how many more pieces can be lost before the data is. It is negative for lost data.
func (v RedundancyVerdict) SparePieces() int { return v.Have + v.Far - v.Need }

// Verdict judges data with a goal, whose pieces are on the given peers.
func (c *RedundancyChecker) Verdict(goal RedundancyGoal, peers []cluster.PeerID) RedundancyVerdict {
	holders := c.countingMembers(peers)
	v := RedundancyVerdict{Have: len(holders), Want: c.TargetCopies(Layout{Copies: goal.Copies}), Need: 1}
	v.Far = len(c.FarAmong(goal, peers))
	if !goal.Version {
		v.Late = len(c.FarMembersFor(goal)) - v.Far
	}

	if goal.Parity > 0 {
		v.Want = int(goal.Data) + int(goal.Parity)
		v.Need = int(goal.Data)
	}
	if v.Have < v.Want {
		v.Repairable = goal.Parity > 0 || v.Have < len(c.countedMembers) // a stripe that is too wide becomes replicas
		return v
	}

	rule, candidates := c.spreadRuleFor(goal)
	set := rule.leastCrowded(holders, v.Want)

	// Each swap that would lower the crowding counts as one crowded piece.
	for range v.Want {
		index, to := rule.bestSwap(set, candidates)
		if to == nil {
			break
		}
		set[index] = to
		v.Crowded++
	}
	v.Repairable = v.Crowded > 0
	return v
}

// FindUncrowdingMove returns a crowded piece of data that lacks none, and the members that would be a better place for
// it. There are none if nothing is crowded.
func (c *RedundancyChecker) FindUncrowdingMove(
	goal RedundancyGoal, peers []cluster.PeerID,
) (from cluster.PeerID, to []cluster.PeerID) {
	v := c.Verdict(goal, peers)
	if v.Crowded == 0 {
		return from, nil
	}

	rule, candidates := c.spreadRuleFor(goal)
	holders := c.countingMembers(peers)
	set := rule.leastCrowded(holders, v.Want)
	index, _ := rule.bestSwap(set, candidates)
	crowded := set[index]
	otherHolders := slices.Delete(set, index, index+1)

	current := rule.crowding(otherHolders, crowded)
	for _, m := range c.countedMembers {
		if !slices.Contains(holders, m) && rule.crowding(otherHolders, m) < current {
			to = append(to, m.ID)
		}
	}
	return crowded.ID, to
}

// MostSpread returns n of the given peers that count, chosen so that they are as far apart as possible.
func (c *RedundancyChecker) MostSpread(goal RedundancyGoal, peers []cluster.PeerID, n int) (ids []cluster.PeerID) {
	rule, _ := c.spreadRuleFor(goal)
	for _, m := range rule.leastCrowded(c.countingMembers(peers), n) {
		ids = append(ids, m.ID)
	}
	return ids
}

// ReducesSafety reports whether data would be less safe on the peers in "after" than it is on those in "before".
func (c *RedundancyChecker) ReducesSafety(goal RedundancyGoal, before, after []cluster.PeerID) bool {
	old := c.Verdict(goal, before)
	next := c.Verdict(goal, after)
	return next.Have < min(old.Have, old.Want) || (old.Have >= old.Want && next.Crowded > old.Crowded) ||
		next.Far < old.Far
}

// CrowdingFunc returns a function that tells the crowding of a piece on a member, if the other pieces are on the peers
// in rest.
func (c *RedundancyChecker) CrowdingFunc(
	goal RedundancyGoal, rest []cluster.PeerID,
) func(*cluster.Member) FailureDomainOverlap {
	rule, _ := c.spreadRuleFor(goal)
	others := c.countingMembers(rest)
	return func(m *cluster.Member) FailureDomainOverlap { return rule.crowding(others, m) }
}

// countingMembers returns the members among peers that count.
func (c *RedundancyChecker) countingMembers(peers []cluster.PeerID) []*cluster.Member {
	found := make([]*cluster.Member, 0, len(peers))
	for _, id := range peers {
		if m := c.countedByID[id]; m != nil {
			found = append(found, m)
		}
	}
	return found
}

// spreadRuleFor returns the rule for a goal, and the members that may serve it.
func (c *RedundancyChecker) spreadRuleFor(goal RedundancyGoal) (spreadRule, []*cluster.Member) {
	rule := spreadRule{wantedHosts: len(c.hostSizes), wantedZones: len(c.zoneSizes)}
	switch {
	case goal.Parity > 0:
		rule.shardsPerHostMax = shardsPerDomainMax(goal, c.hostSizes)
		rule.shardsPerZoneMax = shardsPerDomainMax(goal, c.zoneSizes)
	case int(goal.Zones) > rule.wantedZones && c.awaitedZones > rule.wantedZones:
		rule.wantedZones = min(int(goal.Zones), c.awaitedZones)
		return rule, c.awaitedMembers
	case goal.Zones > 0:
		rule.wantedZones = min(rule.wantedZones, int(goal.Zones))
	}
	return rule, c.countedMembers
}

// leastCrowded returns n of the holders in a new slice. No swap with another holder would make them less crowded.
func (s spreadRule) leastCrowded(holders []*cluster.Member, n int) []*cluster.Member {
	set := slices.Clone(holders[:min(n, len(holders))])
	for len(holders) > n {
		index, to := s.bestSwap(set, holders)
		if to == nil {
			break
		}
		set[index] = to
	}
	return set
}
