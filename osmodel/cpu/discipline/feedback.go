package discipline

import "cmp"

// mlfqRule is the multi-level feedback queue with the rules of OSTEP. The highest level runs first, in turns within a
// level. New items start at the top. An item that has used up its allotment moves one level down, however often it gave
// up the CPU in between. Every Boost ticks all items move to the top with new allotments. A boost does not preempt.
type mlfqRule struct {
	fcfsRule
	quantum, allotment, boostInterval int64
	levels                            int
	boostCount                        *int64 // number of boosts so far
}

func newMLFQRule(quantum int64, levels int, allotment, boost int64) mlfqRule {
	levels = cmp.Or(levels, 3)
	allotment = cmp.Or(allotment, quantum)
	return mlfqRule{
		quantum:       quantum,
		allotment:     allotment,
		boostInterval: boost,
		levels:        levels,
		boostCount:    new(int64),
	}
}

func (r mlfqRule) pick(_ int64, waiting []*queueEntry) int {
	return minIndex(waiting, func(a, b *queueEntry) bool { return a.level < b.level })
}

func (r mlfqRule) slice(_ int64, e *queueEntry, _ []*queueEntry) int64 {
	return min(r.quantum, r.allotment-e.allotmentUsed)
}

func (r mlfqRule) shouldPreempt(now int64, waiting []*queueEntry, running *queueEntry) bool {
	return waiting[r.pick(now, waiting)].level < running.level
}

func (r mlfqRule) charge(e *queueEntry, ticks int64) {
	e.allotmentUsed += ticks
	if e.allotmentUsed >= r.allotment {
		e.level = min(e.level+1, r.levels-1)
		e.allotmentUsed = 0
	}
}

func (r mlfqRule) nextChange(now int64, _ []*queueEntry) int64 {
	if r.boostInterval == 0 {
		return 0
	}
	return (now/r.boostInterval + 1) * r.boostInterval
}

func (r mlfqRule) advance(now int64, allEntries func(func(*queueEntry) bool)) {
	if r.boostInterval == 0 || now/r.boostInterval <= *r.boostCount {
		return
	}
	*r.boostCount = now / r.boostInterval
	for e := range allEntries {
		e.level = 0
		e.allotmentUsed = 0
	}
}
