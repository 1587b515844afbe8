package placement

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Candidates is the number of random eligible peers that a policy compares for each replica (the d of "power of d
// choices"). Comparing all would send every writer of the cluster to the same emptiest peer until its next report.
const Candidates = 3

// usualPeers is the size of the lists that Pick keeps on the stack. With single blocks, it runs for every 512 bytes.
const usualPeers = 16

// Options configure a policy. The zero value is Balanced.
type Options struct {
	Name      PolicyName       // "" or an unknown name is Balanced
	Goal      RedundancyGoal   // says how far apart the chosen peers should be
	Have      []cluster.PeerID // peers that have a replica already: their hosts and zones count as used
	MaxErrors float64          // a peer with a larger share of failed requests is not eligible; 0 = ErrorsMax
}

// Options returns the options of the policy that l asks for. The given peers have a replica or shard already.
func (l Layout) Options(have []cluster.PeerID) Options {
	return Options{Name: l.PolicyName(), Goal: l.GoalOf(ExtentLocation{Data: l.Data, Parity: l.Parity}), Have: have}
}

// PolicyFor returns the policy called name; "" and unknown names mean Balanced. Every Pick draws from rng, so a Policy
// is safe for concurrent use only if rng is.
func PolicyFor(name PolicyName, rng *rand.Rand) Policy { return New(Options{Name: name}, rng) }

// New returns the policy that opts describes. It draws from rng.
func New(opts Options, rng *rand.Rand) Policy {
	opts.MaxErrors = cmp.Or(opts.MaxErrors, ErrorsMax)
	return &scoringPolicy{opts, rng}
}

type scoringPolicy struct {
	Options
	rng *rand.Rand
}

var _ Policy = (*scoringPolicy)(nil)

// Pick filters the peers and then fills the n places one by one. For each place it considers only the best class of the
// peers left: alive before suspect, then the least FailureDomainOverlap, then no maintenance, then no relay in between,
// then a peer so large that it needs a replica of everything (largePeerThreshold), then a fast link. From that class it
// compares Candidates random members by score. Hosts and zones are preferences, so peers that all share one host still
// get replicas; the filters always hold.
func (p *scoringPolicy) Pick(
	v cluster.View, n int, blocks uint32, avoid []cluster.PeerID,
) ([]cluster.PeerID, Explanation, error) {
	baseline := baselineLatency(&v)
	explanation := make(Explanation, len(v.Peers))
	eligible := make([]int, 0, usualPeers) // indexes in v.Peers that are eligible and not chosen yet
	for i := range v.Peers {
		peer := &v.Peers[i]
		explanation[i] = PeerEvaluation{Peer: peer.ID, Filter: whyIneligible(peer, blocks, p.MaxErrors, avoid)}
		if peer.CopyLater > 0 && v.Far(peer.ID) {
			explanation[i].Filter = FilterFar
		}
		if explanation[i].Filter == "" {
			explanation[i].Score = p.score(peer, v.Self, baseline)
			eligible = append(eligible, i)
		}
	}

	if len(eligible) == 0 && n > 0 {
		return nil, explanation, fault.New("place", fault.NoSpace, "none of %d peers can take %d bytes",
			len(v.Peers), int64(blocks)*blockstore.Size)
	}

	holders := p.appendHolders(make([]*cluster.Member, 0, usualPeers), &v)
	class := make([]int, 0, usualPeers)
	rule := p.spreadRule(v)
	largeRoomMin := p.largePeerThreshold(&v, eligible, n, blocks)
	picked := slices.Grow([]cluster.PeerID(nil), max(0, min(n, len(eligible))))
	for len(picked) < n && len(eligible) > 0 {
		chosen := p.pickLocal(&v, eligible, holders)
		if chosen < 0 {
			class = bestClass(class, &v, eligible, holders, rule)
			chosen = p.pickOfRandomFew(p.preferFast(&v, preferLarge(&v, class, largeRoomMin)), explanation)
		}
		explanation[chosen].Chosen = true
		picked = append(picked, v.Peers[chosen].ID)
		holders = append(holders, &v.Peers[chosen].Member)
		eligible = slices.DeleteFunc(eligible, func(i int) bool { return i == chosen })
	}

	for _, i := range eligible {
		if v.Peers[i].InMaintenance {
			explanation[i].Filter = FilterMaintenance
		}
	}
	return picked, explanation, nil
}

// pickLocal returns the index of this peer if the policy puts the first copy here and eligible contains this peer, or
// else -1.
func (p *scoringPolicy) pickLocal(v *cluster.View, eligible []int, used []*cluster.Member) int {
	if p.Name != LocalFirst || len(used) > 0 {
		return -1
	}
	at := slices.IndexFunc(eligible, func(i int) bool { return v.Peers[i].ID == v.Self && !v.Peers[i].InMaintenance })
	if at < 0 {
		return -1
	}
	return eligible[at]
}

// preferFast returns the peers of class that are not slow, or class itself if there are none.
func (p *scoringPolicy) preferFast(v *cluster.View, class []int) []int {
	slow := func(i int) bool { return v.Peers[i].Slow }
	if p.Name == LeastStored || !slices.ContainsFunc(class, func(i int) bool { return !slow(i) }) {
		return class
	}
	return slices.DeleteFunc(class, slow)
}

// pickOfRandomFew compares Candidates random members of class and returns the one with the lowest score. It shuffles
// class.
func (p *scoringPolicy) pickOfRandomFew(class []int, explanation Explanation) int {
	chosen := -1
	for k := range min(Candidates, len(class)) {
		at := k + p.rng.IntN(len(class)-k)
		class[k], class[at] = class[at], class[k]
		if chosen < 0 || explanation[class[k]].Score < explanation[chosen].Score {
			chosen = class[k]
		}
	}
	return chosen
}

// bestClass returns the members of eligible that are in the best class, in the memory of buf.
func bestClass(buf []int, v *cluster.View, eligible []int, used []*cluster.Member, rule spreadRule) []int {
	class := func(i int) int {
		peer := &v.Peers[i]
		c := int(rule.crowding(used, &peer.Member)) << 2
		if peer.Seen != cluster.Alive {
			c += 1 << 10
		}
		if peer.InMaintenance {
			c += 2
		}
		if peer.Relayed {
			c++
		}
		return c
	}

	best := buf[:0]
	lowest := class(eligible[0])
	for _, i := range eligible {
		c := class(i)
		if c < lowest {
			best = best[:0]
			lowest = c
		}
		if c == lowest {
			best = append(best, i)
		}
	}
	return best
}

// appendHolders appends the members that have a replica already, if it counts.
func (p *scoringPolicy) appendHolders(list []*cluster.Member, v *cluster.View) []*cluster.Member {
	for _, id := range p.Have {
		if peer := v.Find(id); peer != nil && peer.Counts() && !v.Far(id) {
			list = append(list, &peer.Member)
		}
	}
	return list
}

// spreadRule returns the rule that keeps the chosen peers apart. For replicas, which every write places, it need not
// know what the members offer: if they offer nothing better, all of them are equally crowded.
func (p *scoringPolicy) spreadRule(v cluster.View) spreadRule {
	if p.Goal.Parity == 0 {
		return spreadRule{wantedHosts: math.MaxInt, wantedZones: cmp.Or(int(p.Goal.Zones), math.MaxInt)}
	}
	rule, _ := RedundancyCheckerFor(v).spreadRuleFor(p.Goal)
	return rule
}
