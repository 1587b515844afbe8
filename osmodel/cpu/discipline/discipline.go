// Package discipline holds the orders in which a run queue gives the CPU to processes: first come first served,
// shortest job first, priority, round robin, feedback queues, lottery, stride and two kinds of fair share.
//
// The simulator in osmodel/cpu and the scheduler of real tasks in sched/runqueue run the same code. A Queue keeps the
// items that are ready or running, and decides which one runs next. Its caller owns the clock and the CPU. Time is in
// ticks of any length, and must not go backwards from call to call.
//
// Ties go to the earlier arrival, then to the lower Seq. If several things happen at one instant, the caller first
// charges the running item, then pushes arrivals, and then returns the preempted item: so arrivals stand before it. A
// higher Priority number runs first unless Options.LowerFirst is set.
package discipline

import (
	"fmt"
	"math"
	"slices"
)

// Name names a discipline.
type Name string

// The disciplines.
const (
	FCFS     Name = "fcfs"     // first come first served
	SJF      Name = "sjf"      // shortest burst first, not preemptive
	SRTF     Name = "srtf"     // shortest remaining burst first; a strictly shorter one preempts
	Priority Name = "priority" // most important first
	RR       Name = "rr"       // round robin
	MLFQ     Name = "mlfq"     // multi-level feedback queue
	Lottery  Name = "lottery"  // Waldspurger and Weihl 1994
	Stride   Name = "stride"   // Waldspurger and Weihl 1995
	CFS      Name = "cfs"      // fair share by virtual run time, after Linux's
	EEVDF    Name = "eevdf"    // earliest eligible virtual deadline first, Stoica and Abdel-Wahab 1995
)

// Names lists the disciplines in the order above.
var Names = []Name{FCFS, SJF, SRTF, Priority, RR, MLFQ, Lottery, Stride, CFS, EEVDF}

// Item is a process or task in a run queue.
type Item struct {
	ID       string // unique among the items of one queue
	Seq      int    // position in the trace, or order of submission: the last tie-break
	Arrival  int64
	Burst    int64 // ticks left of this CPU burst, known or estimated; Charge lowers it, but not below 0
	Priority int   // tickets for lottery and stride (0 counts as 1), nice for cfs and eevdf
}

// Options choose and tune a discipline. Zero values are the defaults. A discipline ignores the options of others.
//
// Quantum is the slice in ticks of rr, mlfq, lottery, stride and eevdf, default 1. With priority, equal items take
// turns if there is a quantum. With cfs, a quantum replaces the share of Latency.
type Options struct {
	Name        Name // default fcfs
	Quantum     int64
	LowerFirst  bool   // priority: the lower number is more important
	Preemptive  bool   // priority: a more important arrival preempts the running item
	Aging       int64  // priority: ticks of waiting that raise the effective priority by one step; 0: never
	Levels      int    // mlfq: default 3
	Allotment   int64  // mlfq: ticks on a level before an item moves one down, default Quantum
	Boost       int64  // mlfq: ticks between moves of all items to the top; 0: never
	Latency     int64  // cfs: ticks in which every ready item runs once, default 48
	Granularity int64  // cfs: the shortest slice, default 6
	Seed        uint64 // lottery
}

// levelsMax is the limit of Options.Levels.
const levelsMax = 1024

// schedulingAlgorithm is a discipline. waiting has at least one item, in the order of entry.
type schedulingAlgorithm interface {
	pick(now int64, waiting []*queueEntry) int // index of the next item to run
	// its longest slice; 0: to the end of its burst
	slice(now int64, e *queueEntry, waiting []*queueEntry) int64
	shouldPreempt(now int64, waiting []*queueEntry, running *queueEntry) bool // whether running must give up the CPU
	// e became ready: for the first time, or again after a wait
	join(e *queueEntry, others func(func(*queueEntry) bool), again bool)
	charge(e *queueEntry, ticks int64) // e ran
	// when shouldPreempt or advance may change although nothing happens; 0: never
	nextChange(now int64, waiting []*queueEntry) int64
	advance(now int64, everyone func(yield func(*queueEntry) bool)) // the time is now
}

// queueEntry is an Item with the state that the rules keep for it.
type queueEntry struct {
	Item
	waitingSince  int64 // when it began to wait
	agingSteps    int   // priority: steps gained by aging; it keeps them while it runs
	level         int   // mlfq
	allotmentUsed int64 // mlfq: ticks used of the allotment on this level
	pass          int64 // stride: in units of 1/Quantum
	vruntime      int64 // cfs, eevdf: in units of 1/virtualTimeScale ticks
}

// arrivedBefore is the order of equal items.
func (e *queueEntry) arrivedBefore(other *queueEntry) bool {
	if e.Arrival != other.Arrival {
		return e.Arrival < other.Arrival
	}
	return e.Seq < other.Seq
}

// Queue is a run queue. It is not safe for concurrent use.
type Queue struct {
	algorithm   schedulingAlgorithm
	waiting     []*queueEntry          // in the order of entry
	running     map[string]*queueEntry // popped, and neither returned nor left yet
	blockedOnIO map[string]*queueEntry // left and will come back: they keep their level, pass and virtual time
}

// New makes an empty queue. It returns an error for invalid options.
func New(opts Options) (*Queue, error) {
	r, err := newAlgorithm(&opts)
	if err != nil {
		return nil, err
	}
	return &Queue{algorithm: r, running: map[string]*queueEntry{}, blockedOnIO: map[string]*queueEntry{}}, nil
}

func newAlgorithm(opts *Options) (schedulingAlgorithm, error) {
	if opts.Quantum < 0 || opts.Aging < 0 || opts.Levels < 0 || opts.Allotment < 0 || opts.Boost < 0 ||
		opts.Latency < 0 || opts.Granularity < 0 {
		return nil, fmt.Errorf("discipline: a number below 0 in %+v", *opts)
	}
	if opts.Levels > levelsMax {
		return nil, fmt.Errorf("discipline: %d levels, at most %d", opts.Levels, levelsMax)
	}

	quantum := max(opts.Quantum, 1)
	switch opts.Name {
	case FCFS, "":
		return fcfsRule{}, nil
	case SJF:
		return shortestJobRule{}, nil
	case SRTF:
		return shortestJobRule{preemptive: true}, nil
	case Priority:
		return priorityRule{
			lowerFirst: opts.LowerFirst,
			preemptive: opts.Preemptive,
			aging:      opts.Aging,
			quantum:    opts.Quantum,
		}, nil
	case RR:
		return roundRobinRule{quantum: quantum}, nil
	case MLFQ:
		return newMLFQRule(quantum, opts.Levels, opts.Allotment, opts.Boost), nil
	case Lottery:
		return newLotteryRule(quantum, opts.Seed), nil
	case Stride:
		return &strideRule{quantum: quantum}, nil
	case CFS:
		return newCFSRule(opts.Latency, opts.Granularity, opts.Quantum), nil
	case EEVDF:
		return eevdfRule{requestTicks: quantum}, nil
	}
	return nil, fmt.Errorf("discipline: %q is none of %v", opts.Name, Names)
}

// Validate returns an error if item does not fit the discipline: tickets below 0, a nice value outside [-20, 19].
func Validate(n Name, item Item) error {
	switch {
	case n == Lottery && (item.Priority < 0 || item.Priority > math.MaxInt32):
		return fmt.Errorf("%s has %d tickets, want 0 to %d", item.ID, item.Priority, math.MaxInt32)
	case n == Stride && (item.Priority < 0 || item.Priority > strideOne):
		return fmt.Errorf("%s has %d tickets, want 0 to %d", item.ID, item.Priority, strideOne)
	case (n == CFS || n == EEVDF) && (item.Priority < minNice || item.Priority > maxNice):
		return fmt.Errorf("%s has nice %d, want %d to %d", item.ID, item.Priority, minNice, maxNice)
	}
	return nil
}

// Push makes item ready. The item is new, or comes back after Leave with again. A second Push of a known item does
// nothing.
func (q *Queue) Push(now int64, item Item) {
	q.algorithm.advance(now, q.allEntries)
	if q.waitingIndex(item.ID) >= 0 || q.running[item.ID] != nil {
		return
	}

	e, returning := q.blockedOnIO[item.ID]
	if returning {
		delete(q.blockedOnIO, item.ID)
		e.Item = item
	} else {
		e = &queueEntry{Item: item}
	}

	e.waitingSince = now
	e.agingSteps = 0
	q.algorithm.join(e, q.activeEntries, returning)
	q.waiting = append(q.waiting, e)
}

// Pop takes the next item to run, and its longest slice; 0 means to the end of its burst. The item runs until Return or
// Leave. Several items may run at once.
func (q *Queue) Pop(now int64) (item Item, slice int64, ok bool) {
	q.algorithm.advance(now, q.allEntries)
	if len(q.waiting) == 0 {
		return Item{}, 0, false
	}
	i := q.algorithm.pick(now, q.waiting)
	e := q.waiting[i]
	q.waiting = slices.Delete(q.waiting, i, i+1)
	q.running[e.ID] = e
	return e.Item, q.algorithm.slice(now, e, q.waiting), true
}

// Charge notes that the running item id had the CPU for some ticks up to now.
func (q *Queue) Charge(now int64, id string, ticks int64) {
	if e := q.running[id]; e != nil {
		e.Burst = max(0, e.Burst-ticks)
		q.algorithm.charge(e, ticks)
	}
	q.algorithm.advance(now, q.allEntries)
}

// Return puts the running item id behind the waiting ones, because its slice is over or it was preempted.
func (q *Queue) Return(now int64, id string) {
	q.algorithm.advance(now, q.allEntries)
	if e := q.running[id]; e != nil {
		delete(q.running, id)
		e.waitingSince = now
		e.agingSteps = 0
		q.waiting = append(q.waiting, e)
	}
}

// Leave ends the burst of the running item id. With again, the item will be pushed once more after a wait.
func (q *Queue) Leave(now int64, id string, again bool) {
	q.algorithm.advance(now, q.allEntries)
	if e := q.running[id]; e != nil {
		delete(q.running, id)
		if again {
			q.blockedOnIO[id] = e
		}
	}
}

// Remove forgets item id in any state. It reports whether the item was known.
func (q *Queue) Remove(id string) bool {
	i := q.waitingIndex(id)
	known := i >= 0 || q.running[id] != nil || q.blockedOnIO[id] != nil
	if i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
	delete(q.running, id)
	delete(q.blockedOnIO, id)
	return known
}

// Preempts reports whether the running item id must give up the CPU to a waiting one.
func (q *Queue) Preempts(now int64, id string) bool {
	q.algorithm.advance(now, q.allEntries)
	e := q.running[id]
	return e != nil && len(q.waiting) > 0 && q.algorithm.shouldPreempt(now, q.waiting, e)
}

// Next returns the next instant after now at which Preempts may change or the queue must be called, although nothing
// happens; 0 if there is none.
func (q *Queue) Next(now int64) int64 { return q.algorithm.nextChange(now, q.waiting) }

// Len returns the number of waiting items.
func (q *Queue) Len() int { return len(q.waiting) }

// Waiting returns the waiting items in the order of entry.
func (q *Queue) Waiting() []Item {
	items := make([]Item, len(q.waiting))
	for i, e := range q.waiting {
		items[i] = e.Item
	}
	return items
}

// Level returns the feedback level of item id, 0 for the top and for other disciplines.
func (q *Queue) Level(id string) int {
	for e := range q.allEntries {
		if e.ID == id {
			return e.level
		}
	}
	return 0
}

func (q *Queue) waitingIndex(id string) int {
	return slices.IndexFunc(q.waiting, func(e *queueEntry) bool { return e.ID == id })
}

// activeEntries yields the items that want the CPU: waiting and running. The order of the running ones is undefined, so
// only sums and minima may use it.
func (q *Queue) activeEntries(yield func(*queueEntry) bool) {
	for _, e := range q.waiting {
		if !yield(e) {
			return
		}
	}
	for _, e := range q.running {
		if !yield(e) {
			return
		}
	}
}

// allEntries also yields the items that have left and will come back.
func (q *Queue) allEntries(yield func(*queueEntry) bool) {
	more := true
	for e := range q.activeEntries {
		if more = yield(e); !more {
			return
		}
	}
	for _, e := range q.blockedOnIO {
		if !yield(e) {
			return
		}
	}
}
