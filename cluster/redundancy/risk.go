package redundancy

import (
	"maps"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"

	"dfs/blockstore"
	"dfs/cluster/striping"
)

// LossOdds is the probability that any data is lost within SimulationConfig.Years.
type LossOdds struct {
	Simulated float64
	Runs      int // number of simulated clusters
	Close     int // those in which one more failure could have lost data
	Formula   float64
}

// Risk simulates the failures of many clusters, and computes the probability of data loss in two ways. A run does not
// wait for the last failure, which hardly ever happens. Instead it adds up, for each moment, how probable that failure
// is.
func Risk(c SimulationConfig, runs int) (LossOdds, error) {
	if err := c.Check(); err != nil {
		return LossOdds{}, err
	}
	r := newRiskModel(c)
	odds := LossOdds{Runs: runs, Formula: r.formula()}
	rng := newRand(c.Seed)
	for range runs {
		sim := simulatedCluster{riskModel: r, shares: map[uint64]float64{}}
		p := -math.Expm1(-sim.simulate(rng))
		odds.Simulated += p / float64(runs)
		if p > 0 {
			odds.Close++
		}
	}
	return odds, nil
}

// riskModel has the figures that determine the probability. Times are in years.
type riskModel struct {
	peers   float64
	n, k    int     // each extent has n replicas or shards, and k of them are enough
	rate    float64 // failures of one peer in a year
	grace   float64
	restore float64 // time to make one replica or shard of all data
	years   float64
	extents float64
}

func newRiskModel(c SimulationConfig) *riskModel {
	n, bytesPerByte := storageShape(c.Layout, c.Peers)
	data := c.Fill * float64(c.Capacity) * float64(c.Peers) / (float64(n) * bytesPerByte)
	r := &riskModel{peers: float64(c.Peers), n: n, k: 1, rate: c.Failures, years: c.Years,
		grace: float64(c.Grace.Vanished) / float64(Year), restore: data / float64(c.Rate) / Year.Seconds(),
		extents: math.Ceil(data / (blockstore.MaxBlocks * blockstore.Size))}
	if bytesPerByte < 1 {
		// The more stripes there are, the more probable it is that one of them is on exactly the peers that fail
		// together.
		r.k = int(c.Layout.Data)
		r.extents = math.Ceil(data / (float64(striping.BlocksMax(c.Layout)) * blockstore.Size))
	}
	return r
}

// formula is the usual formula for rare failures: one peer fails, then another one before the first is repaired, and so
// on. It is valid if repairs are short compared with the time between failures.
func (r *riskModel) formula() float64 {
	share := float64(r.n) / r.peers // share of the extents that lack something after that number of failures
	perYear := r.peers * r.rate
	for j := 1; j <= r.n-r.k; j++ {
		perYear *= (r.peers - float64(j)) * r.rate * (r.grace + share*r.restore)
		share *= float64(r.n-j) / max(1, r.peers-float64(j))
	}
	return -math.Expm1(-r.years * perYear * -math.Expm1(-r.extents*share))
}

// simulatedCluster is one simulated cluster. The extents that lack replicas or shards are grouped by the dead peers
// that had them. Each group has a share of all extents. It does not matter which extents these are, because they are
// spread at random.
type simulatedCluster struct {
	*riskModel
	shares map[uint64]float64 // with a bit for each dead peer
	dead   []deadPeer
	hazard float64 // the expected number of losses so far
}

type deadPeer struct {
	bit        uint64
	repairFrom float64 // time at which the peers begin to replace its copies
}

// negligible is the number of extents below which a group is forgotten.
const negligible = 1e-9

// simulate returns the expected number of losses.
func (c *simulatedCluster) simulate(rng *rand.Rand) float64 {
	if c.rate == 0 {
		return 0
	}
	for now := 0.0; ; {
		next := now + rng.ExpFloat64()/(c.rate*c.peers)
		c.passTime(now, min(next, c.years))
		if now = next; now >= c.years {
			return c.hazard
		}
		c.killPeer(now)
	}
}

// killPeer distributes the extents of a dead peer over the groups.
func (c *simulatedCluster) killPeer(now float64) {
	used := uint64(0)
	for _, d := range c.dead {
		used |= d.bit
	}
	bit := ^used & -^used // the lowest free one
	live := c.peers - float64(len(c.dead))
	if bit == 0 || live < 1 {
		return
	}

	healthy := 1.0
	next := map[uint64]float64{}
	for _, mask := range slices.Sorted(maps.Keys(c.shares)) {
		mass := c.shares[mask]
		healthy -= mass
		left := c.n - bits.OnesCount64(mask)
		hit := mass * min(1, float64(left)/live)
		next[mask] += mass - hit
		if left > c.k { // otherwise the data is lost, which hazard has counted
			next[mask|bit] += hit
		}
	}

	next[bit] += max(0, healthy) * min(1, float64(c.n)/live)
	maps.DeleteFunc(next, func(_ uint64, mass float64) bool { return mass*c.extents < negligible })
	c.shares = next
	c.dead = append(c.dead, deadPeer{bit, now + c.grace})
}

// passTime simulates a time without failures: missing parts are replaced, the most endangered extents first.
func (c *simulatedCluster) passTime(now, until float64) {
	for now < until {
		known := uint64(0)
		step := until
		for _, d := range c.dead {
			if d.repairFrom <= now {
				known |= d.bit
			} else {
				step = min(step, d.repairFrom)
			}
		}

		mask, lacks := c.nextToRepair(known)
		if lacks == 0 { // nothing to do
			c.addExpectedLosses(step-now, c.criticalShare(), c.criticalShare())
			now = step
			continue
		}

		work := c.shares[mask] * float64(lacks) * c.restore
		done := min(1, (step-now)/max(work, math.SmallestNonzeroFloat64))
		before := c.criticalShare()
		part := c.shares[mask] * done
		c.shares[mask] -= part
		if done == 1 {
			delete(c.shares, mask)
		}
		if rest := mask &^ known; rest != 0 {
			c.shares[rest] += part
		}

		took := min(step-now, work)
		c.addExpectedLosses(took, before, c.criticalShare())
		now += took
		if done < 1 {
			now = step
		}
		c.forgetRepaired()
	}
}

// nextToRepair returns the group that is repaired next, and how many replicas or shards each of its extents lacks.
func (c *simulatedCluster) nextToRepair(known uint64) (next uint64, lacks int) {
	for mask := range c.shares {
		if n := bits.OnesCount64(mask & known); n > lacks || (n == lacks && n > 0 && mask < next) {
			next = mask
			lacks = n
		}
	}
	return next, lacks
}

// criticalShare returns the share of extents that cannot lose anything more.
func (c *simulatedCluster) criticalShare() (sum float64) {
	for _, mask := range slices.Sorted(maps.Keys(c.shares)) {
		if bits.OnesCount64(mask) == c.n-c.k {
			sum += c.shares[mask]
		}
	}
	if c.n == c.k { // without any redundancy
		return 1
	}
	return sum
}

// addExpectedLosses adds the expected losses for a time in which the critical share changes linearly.
func (c *simulatedCluster) addExpectedLosses(took, before, after float64) {
	live := c.peers - float64(len(c.dead))
	if (before == 0 && after == 0) || live < 1 {
		return
	}
	hazardAt := func(share float64) float64 {
		return c.rate * live * -math.Expm1(-c.extents*share*min(1, float64(c.k)/live))
	}
	c.hazard += took * (hazardAt(before) + 4*hazardAt((before+after)/2) + hazardAt(after)) / 6
}

// forgetRepaired removes dead peers whose data is complete again.
func (c *simulatedCluster) forgetRepaired() {
	c.dead = slices.DeleteFunc(c.dead, func(d deadPeer) bool {
		for mask := range c.shares {
			if mask&d.bit != 0 {
				return false
			}
		}
		return true
	})
}
