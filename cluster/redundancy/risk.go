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
	peerCount    float64
	n, k         int     // each extent has n replicas or shards, and k of them are enough
	failureRate  float64 // failures of one peer in a year
	graceYears   float64
	restoreYears float64 // time to make one replica or shard of all data
	years        float64
	extentCount  float64
}

func newRiskModel(c SimulationConfig) *riskModel {
	n, bytesPerByte := storageShape(c.Layout, c.Peers)
	data := c.Fill * float64(c.Capacity) * float64(c.Peers) / (float64(n) * bytesPerByte)
	r := &riskModel{
		peerCount:    float64(c.Peers),
		n:            n,
		k:            1,
		failureRate:  c.Failures,
		years:        c.Years,
		graceYears:   float64(c.Grace.Vanished) / float64(Year),
		restoreYears: data / float64(c.Rate) / Year.Seconds(),
		extentCount:  math.Ceil(data / (blockstore.MaxBlocks * blockstore.Size)),
	}
	if bytesPerByte < 1 {
		// The more stripes there are, the more probable it is that one of them is on exactly the peers that fail
		// together.
		r.k = int(c.Layout.Data)
		r.extentCount = math.Ceil(data / (float64(striping.BlocksMax(c.Layout)) * blockstore.Size))
	}
	return r
}

// formula is the usual formula for rare failures: one peer fails, then another one before the first is repaired, and so
// on. It is valid if repairs are short compared with the time between failures.
func (r *riskModel) formula() float64 {
	share := float64(r.n) / r.peerCount // share of the extents that lack something after that number of failures
	perYear := r.peerCount * r.failureRate
	for j := 1; j <= r.n-r.k; j++ {
		perYear *= (r.peerCount - float64(j)) * r.failureRate * (r.graceYears + share*r.restoreYears)
		share *= float64(r.n-j) / max(1, r.peerCount-float64(j))
	}
	return -math.Expm1(-r.years * perYear * -math.Expm1(-r.extentCount*share))
}

// simulatedCluster is one simulated cluster. The extents that lack replicas or shards are grouped by the dead peers
// that had them. Each group has a share of all extents. It does not matter which extents these are, because they are
// spread at random.
type simulatedCluster struct {
	*riskModel
	shares         map[uint64]float64 // with a bit for each dead peer
	deadPeers      []deadPeer
	expectedLosses float64 // the expected number of losses so far
}

type deadPeer struct {
	bit        uint64
	repairFrom float64 // time at which the peers begin to replace its copies
}

// negligibleExtents is the number of extents below which a group is forgotten.
const negligibleExtents = 1e-9

// simulate returns the expected number of losses.
func (c *simulatedCluster) simulate(rng *rand.Rand) float64 {
	if c.failureRate == 0 {
		return 0
	}
	for now := 0.0; ; {
		next := now + rng.ExpFloat64()/(c.failureRate*c.peerCount)
		c.passTime(now, min(next, c.years))
		if now = next; now >= c.years {
			return c.expectedLosses
		}
		c.killPeer(now)
	}
}

// killPeer distributes the extents of a dead peer over the groups.
func (c *simulatedCluster) killPeer(now float64) {
	usedBits := uint64(0)
	for _, d := range c.deadPeers {
		usedBits |= d.bit
	}
	bit := ^usedBits & -^usedBits // the lowest free one
	livePeers := c.peerCount - float64(len(c.deadPeers))
	if bit == 0 || livePeers < 1 {
		return
	}

	healthyShare := 1.0
	newShares := map[uint64]float64{}
	for _, mask := range slices.Sorted(maps.Keys(c.shares)) {
		mass := c.shares[mask]
		healthyShare -= mass
		partsLeft := c.n - bits.OnesCount64(mask)
		affectedShare := mass * min(1, float64(partsLeft)/livePeers)
		newShares[mask] += mass - affectedShare
		if partsLeft > c.k { // otherwise the data is lost, which expectedLosses has counted
			newShares[mask|bit] += affectedShare
		}
	}

	newShares[bit] += max(0, healthyShare) * min(1, float64(c.n)/livePeers)
	maps.DeleteFunc(newShares, func(_ uint64, mass float64) bool { return mass*c.extentCount < negligibleExtents })
	c.shares = newShares
	c.deadPeers = append(c.deadPeers, deadPeer{bit, now + c.graceYears})
}

// passTime simulates a time without failures: missing parts are replaced, the most endangered extents first.
func (c *simulatedCluster) passTime(now, until float64) {
	for now < until {
		repairableMask := uint64(0)
		stepEnd := until
		for _, d := range c.deadPeers {
			if d.repairFrom <= now {
				repairableMask |= d.bit
			} else {
				stepEnd = min(stepEnd, d.repairFrom)
			}
		}

		mask, missingParts := c.nextToRepair(repairableMask)
		if missingParts == 0 { // nothing to do
			c.addExpectedLosses(stepEnd-now, c.criticalShare(), c.criticalShare())
			now = stepEnd
			continue
		}

		work := c.shares[mask] * float64(missingParts) * c.restoreYears
		doneFraction := min(1, (stepEnd-now)/max(work, math.SmallestNonzeroFloat64))
		criticalBefore := c.criticalShare()
		part := c.shares[mask] * doneFraction
		c.shares[mask] -= part
		if doneFraction == 1 {
			delete(c.shares, mask)
		}
		if rest := mask &^ repairableMask; rest != 0 {
			c.shares[rest] += part
		}

		elapsed := min(stepEnd-now, work)
		c.addExpectedLosses(elapsed, criticalBefore, c.criticalShare())
		now += elapsed
		if doneFraction < 1 {
			now = stepEnd
		}
		c.forgetRepaired()
	}
}

// nextToRepair returns the group that is repaired next, and how many replicas or shards each of its extents lacks.
func (c *simulatedCluster) nextToRepair(repairableMask uint64) (next uint64, missingParts int) {
	for mask := range c.shares {
		if n := bits.OnesCount64(mask & repairableMask); n > missingParts ||
			(n == missingParts && n > 0 && mask < next) {
			next = mask
			missingParts = n
		}
	}
	return next, missingParts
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
func (c *simulatedCluster) addExpectedLosses(elapsed, before, after float64) {
	live := c.peerCount - float64(len(c.deadPeers))
	if (before == 0 && after == 0) || live < 1 {
		return
	}
	hazardAt := func(share float64) float64 {
		return c.failureRate * live * -math.Expm1(-c.extentCount*share*min(1, float64(c.k)/live))
	}
	c.expectedLosses += elapsed * (hazardAt(before) + 4*hazardAt((before+after)/2) + hazardAt(after)) / 6
}

// forgetRepaired removes dead peers whose data is complete again.
func (c *simulatedCluster) forgetRepaired() {
	c.deadPeers = slices.DeleteFunc(c.deadPeers, func(d deadPeer) bool {
		for mask := range c.shares {
			if mask&d.bit != 0 {
				return false
			}
		}
		return true
	})
}
