package placement

import (
	"maps"
	"slices"

	"dfs/net/cluster"
)

// SafetyJudge compares where data is with where its layout wants it: on different peers, and on different machines and
// zones as far as the members offer them. Everything that calls data safe, and everything that repairs it, asks a
// SafetyJudge.
//
// It knows only the facts of the log. A member that is away for a moment still counts. Far members do not
// count: a verdict lists their replicas separately.
type SafetyJudge struct {
	members      map[cluster.PeerID]*cluster.Member // those that count
	counted      []*cluster.Member                  // the same as a list
	hosts, zones []int                              // number of them in each machine and zone

	// The same with the members that were declared dead. A layout that names a number of zones waits for them.
	awaited      []*cluster.Member
	awaitedZones int

	// Members that are being drained may store again, so they do not lower the default number of copies.
	drained []cluster.PeerID

	size int // the members from which a layout without a number of copies takes it

	far []cluster.PeerID // see FarMembers
}

// NewSafetyJudge returns the judge of a cluster with these members.
func NewSafetyJudge(members []cluster.Member) *SafetyJudge {
	j := &SafetyJudge{members: make(map[cluster.PeerID]*cluster.Member, len(members))}
	hosts := map[string]int{}
	zones := map[string]int{}
	awaited := map[string]bool{}
	anyNear := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Near() })

	for i := range members {
		m := &members[i]
		if anyNear && m.CopyLater > 0 && m.Awaited() {
			j.far = append(j.far, m.ID)
			continue
		}
		if m.Awaited() {
			j.awaited = append(j.awaited, m)
			awaited[m.Zone] = true
		}
		if m.State == cluster.Draining && !m.NoStore {
			j.drained = append(j.drained, m.ID)
		}

		if !m.Counts() {
			continue
		}
		j.members[m.ID] = m
		j.counted = append(j.counted, m)
		zones[m.Zone]++
		if m.Host == "" {
			j.hosts = append(j.hosts, 1)
		} else {
			hosts[m.Host]++
		}
	}

	j.hosts = slices.AppendSeq(j.hosts, maps.Values(hosts))
	j.zones = slices.Collect(maps.Values(zones))
	j.awaitedZones = len(awaited)
	j.size = len(j.counted) + len(j.drained)
	return j
}

// JudgeOf returns the judge of the members in v.
func JudgeOf(v cluster.View) *SafetyJudge {
	members := make([]cluster.Member, len(v.Peers))
	for i := range v.Peers {
		members[i] = v.Peers[i].Member
	}
	return NewSafetyJudge(members)
}

// WithAbsent returns the judge for promises to the user. It asks for as many copies as if the members that were
// declared dead were back. So one copy is not enough while one of two peers is off, although repair can do no more.
func (j *SafetyJudge) WithAbsent() *SafetyJudge {
	widened := *j
	widened.size = len(j.awaited) + len(j.drained)
	return &widened
}

// Target returns the number of replicas that a layout asks of the near members.
func (j *SafetyJudge) Target(l Layout) int {
	n := TargetCopies(l, j.size)
	return max(min(n, len(j.awaited)), n-len(j.far))
}

// HasTooFewMembers reports whether the members cannot hold the replicas of a layout, even when the dead ones are back.
func (j *SafetyJudge) HasTooFewMembers(l Layout) bool {
	return len(j.awaited) < j.WithAbsent().Target(l)
}

// NeedsDrained reports whether data must not be written anew, because a drained member has a piece of it, and the
// others are too few to keep it as safe.
func (j *SafetyJudge) NeedsDrained(l Layout, loc Location) bool {
	drained := 0
	for _, id := range loc.Peers {
		if slices.Contains(j.drained, id) {
			drained++
		}
	}
	worth := drained + len(j.countingMembers(loc.Peers)) // in replicas
	if loc.IsStriped() {
		worth -= int(loc.Data) - 1
	}
	return drained > 0 && len(j.counted) < min(worth, j.Target(l))
}

// NamesSafe reports whether the names and maps of files with a layout are safe in the logs of the given peers. If the
// bytes are to survive the loss of a peer, two storing members must have them.
func (j *SafetyJudge) NamesSafe(l Layout, logs []cluster.PeerID) bool {
	have := 0
	for _, m := range j.awaited {
		if slices.Contains(logs, m.ID) {
			have++
		}
	}
	return have >= 2 || j.Target(l) < 2
}

// MemberCount returns the number of members whose replicas count.
func (j *SafetyJudge) MemberCount() int { return len(j.counted) }

// ZoneCount returns the number of zones that these members are in.
func (j *SafetyJudge) ZoneCount() int { return len(j.zones) }

// Counts reports whether the replicas on a peer count.
func (j *SafetyJudge) Counts(id cluster.PeerID) bool { return j.members[id] != nil }

// Verdict is the judgement of one extent or stripe. Its pieces are the replicas or the shards.
type Verdict struct {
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
func (v Verdict) Safe() bool { return v.Have >= v.Want && v.Crowded == 0 }

// Durable reports whether the data is safe, and has reached the far members.
func (v Verdict) Durable() bool { return v.Safe() && v.Late == 0 }

// Spare returns how many more pieces can be lost before the data is. It is negative for lost data.
func (v Verdict) Spare() int { return v.Have + v.Far - v.Need }

// Verdict judges data with a goal, whose pieces are on the given peers.
func (j *SafetyJudge) Verdict(goal RedundancyGoal, peers []cluster.PeerID) Verdict {
	holders := j.countingMembers(peers)
	v := Verdict{Have: len(holders), Want: j.Target(Layout{Copies: goal.Copies}), Need: 1}
	v.Far = len(j.FarAmong(goal, peers))
	if !goal.Version {
		v.Late = len(j.FarFor(goal)) - v.Far
	}

	if goal.Parity > 0 {
		v.Want = int(goal.Data) + int(goal.Parity)
		v.Need = int(goal.Data)
	}
	if v.Have < v.Want {
		v.Repairable = goal.Parity > 0 || v.Have < len(j.counted) // a stripe that is too wide becomes replicas
		return v
	}

	rule, candidates := j.spreadRuleFor(goal)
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
func (j *SafetyJudge) FindUncrowdingMove(
	goal RedundancyGoal, peers []cluster.PeerID,
) (from cluster.PeerID, to []cluster.PeerID) {
	v := j.Verdict(goal, peers)
	if v.Crowded == 0 {
		return from, nil
	}

	rule, candidates := j.spreadRuleFor(goal)
	holders := j.countingMembers(peers)
	set := rule.leastCrowded(holders, v.Want)
	index, _ := rule.bestSwap(set, candidates)
	crowded := set[index]
	rest := slices.Delete(set, index, index+1)

	current := rule.crowding(rest, crowded)
	for _, m := range j.counted {
		if !slices.Contains(holders, m) && rule.crowding(rest, m) < current {
			to = append(to, m.ID)
		}
	}
	return crowded.ID, to
}

// MostSpread returns n of the given peers that count, chosen so that they are as far apart as possible.
func (j *SafetyJudge) MostSpread(goal RedundancyGoal, peers []cluster.PeerID, n int) (ids []cluster.PeerID) {
	rule, _ := j.spreadRuleFor(goal)
	for _, m := range rule.leastCrowded(j.countingMembers(peers), n) {
		ids = append(ids, m.ID)
	}
	return ids
}

// Weakens reports whether data would be less safe on the peers in "after" than it is on those in "before".
func (j *SafetyJudge) Weakens(goal RedundancyGoal, before, after []cluster.PeerID) bool {
	old := j.Verdict(goal, before)
	next := j.Verdict(goal, after)
	return next.Have < min(old.Have, old.Want) || (old.Have >= old.Want && next.Crowded > old.Crowded) ||
		next.Far < old.Far
}

// CrowdingFunc returns a function that tells the crowding of a piece on a member, if the other pieces are on the peers
// in rest.
func (j *SafetyJudge) CrowdingFunc(goal RedundancyGoal, rest []cluster.PeerID) func(*cluster.Member) Crowding {
	rule, _ := j.spreadRuleFor(goal)
	others := j.countingMembers(rest)
	return func(m *cluster.Member) Crowding { return rule.crowding(others, m) }
}

// countingMembers returns the members among peers that count.
func (j *SafetyJudge) countingMembers(peers []cluster.PeerID) []*cluster.Member {
	found := make([]*cluster.Member, 0, len(peers))
	for _, id := range peers {
		if m := j.members[id]; m != nil {
			found = append(found, m)
		}
	}
	return found
}

// spreadRuleFor returns the rule for a goal, and the members that may serve it.
func (j *SafetyJudge) spreadRuleFor(goal RedundancyGoal) (spreadRule, []*cluster.Member) {
	rule := spreadRule{hosts: len(j.hosts), zones: len(j.zones)}
	switch {
	case goal.Parity > 0:
		rule.perHost = shardsPerDomainMax(goal, j.hosts)
		rule.perZone = shardsPerDomainMax(goal, j.zones)
	case int(goal.Zones) > rule.zones && j.awaitedZones > rule.zones:
		rule.zones = min(int(goal.Zones), j.awaitedZones)
		return rule, j.awaited
	case goal.Zones > 0:
		rule.zones = min(rule.zones, int(goal.Zones))
	}
	return rule, j.counted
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
