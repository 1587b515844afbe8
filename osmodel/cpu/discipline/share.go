package discipline

import "math/rand/v2"

// strideOne is the "big number" of stride scheduling: a stride is strideOne / tickets. An item can have strideOne
// tickets at most.
const strideOne = 10_000

func tickets(e *queueEntry) int64 { return max(1, int64(e.Priority)) }

// lotteryRule is the lottery: a ticket drawn at random decides which item gets the next slice.
type lotteryRule struct {
	fcfsRule
	quantum int64
	random  *rand.Rand
}

func newLotteryRule(quantum int64, seed uint64) lotteryRule {
	return lotteryRule{quantum: quantum, random: rand.New(rand.NewPCG(seed, 0x10773e))}
}

func (r lotteryRule) pick(_ int64, waiting []*queueEntry) int {
	var total int64
	for _, e := range waiting {
		total += tickets(e)
	}
	winner := r.random.Int64N(total)
	for i, e := range waiting {
		winner -= tickets(e)
		if winner < 0 {
			return i
		}
	}
	return 0
}

func (r lotteryRule) slice(int64, *queueEntry, []*queueEntry) int64 { return r.quantum }

// strideRule is the lottery without chance. The item with the smallest pass runs. Its pass grows by its stride for each
// quantum, and in proportion for a part of one. A new item starts at the pass of the last picked item, so that it does
// not catch up.
type strideRule struct {
	fcfsRule
	quantum    int64
	globalPass int64
}

func stride(e *queueEntry) int64 { return strideOne / tickets(e) }

func (r *strideRule) pick(_ int64, waiting []*queueEntry) int {
	i := minIndex(waiting, func(a, b *queueEntry) bool {
		if a.pass != b.pass {
			return a.pass < b.pass
		}
		return a.arrivedBefore(b)
	})
	r.globalPass = max(r.globalPass, waiting[i].pass)
	return i
}

func (r *strideRule) slice(int64, *queueEntry, []*queueEntry) int64 { return r.quantum }

func (r *strideRule) join(e *queueEntry, _ func(func(*queueEntry) bool), _ bool) {
	e.pass = max(e.pass, r.globalPass)
}

func (r *strideRule) charge(e *queueEntry, ticks int64) { e.pass += stride(e) * ticks }
