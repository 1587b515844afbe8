package sim

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"dfs/net/clock/agenda"
)

// queue is virtual time: ordered events, and processes that sleep and wait. Only one process runs at a time, and all
// random numbers come from one source. So a seed determines the history.
type queue struct {
	now    time.Duration
	rng    *rand.Rand
	events agenda.Queue[func()]
	cur    *process
	all    []*process
	idle   []*process // their bodies have returned
	hash   uint64     // hash of the history
	trace  func(string)
}

func newQueue(seed uint64) *queue {
	return &queue{rng: rand.New(rand.NewPCG(seed, 0x5eed)), hash: 14695981039346656037}
}

func (q *queue) after(d time.Duration, do func()) { q.events.Add(q.now+d, do) }

// step runs the next event. It returns false if there is none before the limit.
func (q *queue) step(limit time.Duration) bool {
	if !q.events.Due(limit) {
		return false
	}
	e := q.events.Pop()
	q.now = e.At
	q.hash = (q.hash^uint64(e.At)^e.Order<<40)*1099511628211 + q.events.Added()
	e.What()
	return true
}

// note writes an event to the trace.
func (q *queue) note(format string, args ...any) {
	if q.trace != nil {
		q.trace(fmt.Sprintf("%10.3fms ", float64(q.now)/1e6) + fmt.Sprintf(format, args...))
	}
}

// between returns a random duration, evenly distributed.
func (q *queue) between(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(q.rng.Int64N(int64(hi-lo)+1))
}

// chance returns true once in n calls, on average.
func (q *queue) chance(n int) bool { return q.rng.IntN(n) == 0 }

// process is a thread of the simulated world, written as sequential code. Its coroutine runs one body after the other:
// a new one is slow to make, and the race detector never frees the memory of one that has ended.
type process struct {
	body  func()
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool
}

type killed struct{}

// start begins a process now, after the current event has ended.
func (q *queue) start(body func()) {
	if len(q.idle) == 0 {
		q.idle = append(q.idle, q.newProcess())
	}
	last := len(q.idle) - 1
	p := q.idle[last]
	p.body = body
	q.idle = q.idle[:last]
	q.after(0, func() { q.resume(p) })
}

func (q *queue) newProcess() *process {
	p := &process{}
	p.next, p.stop = iter.Pull(func(yield func(struct{}) bool) {
		p.yield = yield
		defer func() {
			if r := recover(); r != nil && r != (killed{}) {
				panic(r)
			}
		}()
		for {
			p.body()
			q.idle = append(q.idle, p)
			q.park()
		}
	})
	q.all = append(q.all, p)
	return p
}

func (q *queue) resume(p *process) {
	q.cur = p
	p.next()
	q.cur = nil
}

// park suspends the running process until another one resumes it.
func (q *queue) park() {
	if !q.cur.yield(struct{}{}) {
		panic(killed{})
	}
}

func (q *queue) sleep(d time.Duration) {
	p := q.cur
	q.after(d, func() { q.resume(p) })
	q.park()
}

// end stops all remaining processes.
func (q *queue) end() {
	for _, p := range q.all {
		p.stop()
	}
	q.all = nil
	q.idle = nil
}

// gate is an event that processes can wait for.
type gate struct{ waiting []*waiter }

type waiter struct {
	p     *process
	woken bool
}

// wait suspends the running process until the gate opens.
func (q *queue) wait(g *gate) {
	g.waiting = append(g.waiting, &waiter{p: q.cur})
	q.park()
}

// waitFor is wait with a limit of d.
func (q *queue) waitFor(g *gate, d time.Duration) {
	w := &waiter{p: q.cur}
	g.waiting = append(g.waiting, w)
	q.after(d, func() { q.wake(w) })
	q.park()
}

func (q *queue) wake(w *waiter) {
	if w.woken {
		return
	}
	w.woken = true
	q.resume(w.p)
}

// open wakes all processes that wait now.
func (q *queue) open(g *gate) {
	for _, w := range g.waiting {
		q.after(0, func() { q.wake(w) })
	}
	g.waiting = nil
}

// lock is a read-write semaphore of the kernel. It is granted in order of arrival. So a process that waits for the
// exclusive lock blocks later ones that want to share it.
type lock struct {
	shared    int
	exclusive bool
	queue     []locker
}

type locker struct {
	p         *process
	exclusive bool
}

func (l *lock) free(exclusive bool) bool {
	return !l.exclusive && (!exclusive || l.shared == 0)
}

func (l *lock) take(exclusive bool) {
	if exclusive {
		l.exclusive = true
	} else {
		l.shared++
	}
}

func (q *queue) lock(l *lock, exclusive bool) {
	if len(l.queue) == 0 && l.free(exclusive) {
		l.take(exclusive)
		return
	}
	l.queue = append(l.queue, locker{q.cur, exclusive})
	q.park()
}

func (q *queue) unlock(l *lock, exclusive bool) {
	if exclusive {
		l.exclusive = false
	} else {
		l.shared--
	}
	for len(l.queue) > 0 && l.free(l.queue[0].exclusive) {
		next := l.queue[0]
		l.queue = l.queue[1:]
		l.take(next.exclusive)
		q.after(0, func() { q.resume(next.p) })
	}
}
