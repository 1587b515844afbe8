package discipline

import "math/rand/v2"

// strideOne is the "big number" of stride scheduling: a stride is strideOne / tickets. An item can have that many
// tickets at most.
const strideOne = 10_000

func tickets(e *entity) int64 { return max(1, int64(e.Priority)) }

// draw is the lottery: a ticket drawn at random decides which item gets the next slice.
type draw struct {
	plain
	quantum int64
	random  *rand.Rand
}

func newDraw(quantum int64, seed uint64) draw {
	return draw{quantum: quantum, random: rand.New(rand.NewPCG(seed, 0x10773e))}
}

func (r draw) pick(_ int64, waiting []*entity) int {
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

func (r draw) slice(int64, *entity, []*entity) int64 { return r.quantum }

// strides is the lottery without chance. The item with the smallest pass runs. Its pass grows by its stride for each
// quantum, and in proportion for a part of one. A new item starts at the pass of the last picked item, so that it does
// not catch up.
type strides struct {
	plain
	quantum int64
	global  int64
}

func stride(e *entity) int64 { return strideOne / tickets(e) }

func (r *strides) pick(_ int64, waiting []*entity) int {
	i := least(waiting, func(a, b *entity) bool {
		if a.pass != b.pass {
			return a.pass < b.pass
		}
		return a.before(b)
	})
	r.global = max(r.global, waiting[i].pass)
	return i
}

func (r *strides) slice(int64, *entity, []*entity) int64 { return r.quantum }

func (r *strides) join(e *entity, _ func(func(*entity) bool), _ bool) { e.pass = max(e.pass, r.global) }

func (r *strides) charge(e *entity, ticks int64) { e.pass += stride(e) * ticks }
