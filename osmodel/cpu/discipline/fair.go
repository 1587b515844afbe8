package discipline

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
)

// The nice values and their weights in Linux. One step changes the weight by about a quarter.
const (
	minNice = -20
	maxNice = 19
)

var weights = [maxNice - minNice + 1]int64{
	88761, 71755, 56483, 46273, 36291,
	29154, 23254, 18705, 14949, 11916,
	9548, 7620, 6100, 4904, 3906,
	3121, 2501, 1991, 1586, 1277,
	1024, 820, 655, 526, 423,
	335, 272, 215, 172, 137,
	110, 87, 70, 56, 45,
	36, 29, 23, 18, 15,
}

// Weight returns the weight of a nice value, which is limited to [-20, 19]. Nice 0 has weight 1024.
func Weight(nice int) int64 { return weights[min(max(nice, minNice), maxNice)-minNice] }

// Slice returns the share of latency for a weight among total, in the same unit, as a fraction if need be.
func Slice(latency float64, weight, total int64) float64 {
	return latency * float64(weight) / float64(total)
}

// virtualTimeScale is the number of parts into which virtual time divides a tick. Virtual times stay below 2^62 while a
// queue has charged at most 10^12 ticks.
const virtualTimeScale = 1 << 15

// virtualTime converts ticks of real time to the virtual time of an item. It passes more slowly for heavier items.
func virtualTime(e *queueEntry, ticks int64) int64 {
	w := Weight(e.Priority)

	// Quotient and remainder are scaled separately, so that the product does not overflow.
	return ticks/w*1024*virtualTimeScale + ticks%w*1024*virtualTimeScale/w
}

// cfsRule is a discipline like CFS: the item with the least virtual run time runs for its share of the latency. A new
// item starts at the least virtual run time in the queue. Items that become ready do not preempt: decisions fall at the
// ends of slices.
type cfsRule struct {
	fcfsRule
	latency, granularity, fixedSlice int64
	minVruntime                      *int64 // the least virtual run time; it never falls
}

func newCFSRule(latency, granularity, fixed int64) cfsRule {
	latency = cmp.Or(latency, 48)
	if granularity == 0 {
		granularity = min(6, latency)
	}
	return cfsRule{latency: latency, granularity: granularity, fixedSlice: fixed, minVruntime: new(int64)}
}

func (r cfsRule) pick(_ int64, waiting []*queueEntry) int {
	i := minIndex(waiting, func(a, b *queueEntry) bool {
		if a.vruntime != b.vruntime {
			return a.vruntime < b.vruntime
		}
		return a.arrivedBefore(b)
	})
	*r.minVruntime = max(*r.minVruntime, waiting[i].vruntime)
	return i
}

func (r cfsRule) slice(_ int64, e *queueEntry, waiting []*queueEntry) int64 {
	if r.fixedSlice > 0 {
		return r.fixedSlice
	}
	total := Weight(e.Priority)
	for _, other := range waiting {
		total += Weight(other.Priority)
	}
	share := int64(math.Round(Slice(float64(r.latency), Weight(e.Priority), total)))
	return max(share, r.granularity, 1)
}

func (r cfsRule) join(e *queueEntry, _ func(func(*queueEntry) bool), _ bool) {
	e.vruntime = max(e.vruntime, *r.minVruntime)
}

func (r cfsRule) charge(e *queueEntry, ticks int64) { e.vruntime += virtualTime(e, ticks) }

// eevdfRule is a discipline like EEVDF. An item is eligible if it had at most its share, that is, if its virtual run
// time is at most the weighted mean. Among these, the earliest virtual deadline runs: virtual run time +
// request/weight. A new item starts at the mean, without lag.
type eevdfRule struct {
	fcfsRule
	requestTicks int64
}

// meanVruntime returns the weighted mean of virtual run times, rounded down, and false if there are no items. Its sums
// have 128 bits, so the order of the items does not matter.
func meanVruntime(items func(func(*queueEntry) bool)) (int64, bool) {
	var minVruntime int64 = math.MaxInt64
	for e := range items {
		minVruntime = min(minVruntime, e.vruntime)
	}

	var sumHigh, sumLow, totalWeight uint64
	for e := range items {
		w := uint64(Weight(e.Priority))
		productHigh, productLow := bits.Mul64(uint64(e.vruntime-minVruntime), w)
		var carry uint64
		sumLow, carry = bits.Add64(sumLow, productLow, 0)
		sumHigh += productHigh + carry
		totalWeight += w
	}
	if totalWeight == 0 {
		return 0, false
	}

	quotient, _ := bits.Div64(sumHigh, sumLow, totalWeight)
	return minVruntime + int64(quotient), true
}

func (r eevdfRule) pick(_ int64, waiting []*queueEntry) int {
	mean, _ := meanVruntime(slices.Values(waiting))
	best := -1
	for i, e := range waiting {
		if e.vruntime > mean {
			continue
		}
		if best < 0 || r.hasEarlierDeadline(e, waiting[best]) {
			best = i
		}
	}
	return max(best, 0)
}

func (r eevdfRule) hasEarlierDeadline(a, b *queueEntry) bool {
	da := a.vruntime + virtualTime(a, r.requestTicks)
	db := b.vruntime + virtualTime(b, r.requestTicks)
	if da != db {
		return da < db
	}
	return a.arrivedBefore(b)
}

func (r eevdfRule) slice(int64, *queueEntry, []*queueEntry) int64 { return r.requestTicks }

func (r eevdfRule) join(e *queueEntry, others func(func(*queueEntry) bool), _ bool) {
	if v, ok := meanVruntime(others); ok {
		e.vruntime = v
	}
}

func (r eevdfRule) charge(e *queueEntry, ticks int64) { e.vruntime += virtualTime(e, ticks) }
