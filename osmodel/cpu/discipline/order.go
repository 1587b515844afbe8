package discipline

// fcfsRule is first come first served, and the default behaviour of the other rules.
type fcfsRule struct{}

func (fcfsRule) pick(int64, []*queueEntry) int                        { return 0 }
func (fcfsRule) slice(int64, *queueEntry, []*queueEntry) int64        { return 0 }
func (fcfsRule) shouldPreempt(int64, []*queueEntry, *queueEntry) bool { return false }
func (fcfsRule) join(*queueEntry, func(func(*queueEntry) bool), bool) {}
func (fcfsRule) charge(*queueEntry, int64)                            {}
func (fcfsRule) nextChange(int64, []*queueEntry) int64                { return 0 }
func (fcfsRule) advance(int64, func(func(*queueEntry) bool))          {}

// minIndex returns the index of the smallest item, the first one of equals.
func minIndex(waiting []*queueEntry, less func(a, b *queueEntry) bool) int {
	best := 0
	for i, e := range waiting {
		if less(e, waiting[best]) {
			best = i
		}
	}
	return best
}

// roundRobinRule is round robin: first in, first out, one quantum at a time.
type roundRobinRule struct {
	fcfsRule
	quantum int64
}

func (r roundRobinRule) slice(int64, *queueEntry, []*queueEntry) int64 { return r.quantum }

// shortestJobRule is shortest job first, and with preemption shortest remaining time first.
type shortestJobRule struct {
	fcfsRule
	preemptive bool
}

func (shortestJobRule) pick(_ int64, waiting []*queueEntry) int {
	return minIndex(waiting, func(a, b *queueEntry) bool {
		if a.Burst != b.Burst {
			return a.Burst < b.Burst
		}
		return a.arrivedBefore(b)
	})
}

func (r shortestJobRule) shouldPreempt(now int64, waiting []*queueEntry, running *queueEntry) bool {
	return r.preemptive && waiting[r.pick(now, waiting)].Burst < running.Burst
}

// priorityRule is priority scheduling. Aging counts from the time at which an item began to wait. The item keeps the
// gained steps until it gives up the CPU; otherwise the item that it has overtaken would take the CPU back at once.
type priorityRule struct {
	fcfsRule
	lowerFirst, preemptive bool
	aging, quantum         int64
}

// rank returns a higher number for a more important item.
func (r priorityRule) rank(now int64, e *queueEntry) int64 {
	rank := int64(e.Priority)
	if r.lowerFirst {
		rank = -rank
	}
	if r.aging > 0 {
		rank += (now - e.waitingSince) / r.aging
	}
	return rank
}

func (r priorityRule) pick(now int64, waiting []*queueEntry) int {
	return minIndex(waiting, func(a, b *queueEntry) bool {
		ra, rb := r.rank(now, a), r.rank(now, b)
		if ra != rb {
			return ra > rb
		}
		return r.quantum == 0 && a.arrivedBefore(b) // with a quantum, equals run in the order of entry
	})
}

func (r priorityRule) slice(now int64, e *queueEntry, _ []*queueEntry) int64 {
	if r.aging > 0 {
		e.agingSteps = int((now - e.waitingSince) / r.aging)
	}
	return r.quantum
}

func (r priorityRule) shouldPreempt(now int64, waiting []*queueEntry, running *queueEntry) bool {
	if !r.preemptive {
		return false
	}
	runningRank := int64(running.Priority)
	if r.lowerFirst {
		runningRank = -runningRank
	}
	return r.rank(now, waiting[r.pick(now, waiting)]) > runningRank+int64(running.agingSteps)
}

func (r priorityRule) nextChange(now int64, waiting []*queueEntry) int64 {
	if !r.preemptive || r.aging == 0 {
		return 0
	}
	var next int64
	for _, e := range waiting {
		if at := e.waitingSince + ((now-e.waitingSince)/r.aging+1)*r.aging; next == 0 || at < next {
			next = at
		}
	}
	return next
}
