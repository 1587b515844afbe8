package sim

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"dfs/net/clock/agenda"
)

// eventLoop is virtual time: ordered events, and processes that sleep and wait. Only one process runs at a time, and
// all random numbers come from one source. So a seed determines the history.
type eventLoop struct {
	now       time.Duration
	rng       *rand.Rand
	events    agenda.Queue[func()]
	current   *process
	processes []*process
	idle      []*process // their bodies have returned
	hash      uint64     // hash of the history
	trace     func(string)
}

func newEventLoop(seed uint64) *eventLoop {
	return &eventLoop{rng: rand.New(rand.NewPCG(seed, 0x5eed)), hash: 14695981039346656037}
}

func (el *eventLoop) after(d time.Duration, do func()) { el.events.Add(el.now+d, do) }

// step runs the next event. It returns false if there is none before the limit.
func (el *eventLoop) step(limit time.Duration) bool {
	if !el.events.Due(limit) {
		return false
	}
	e := el.events.Pop()
	el.now = e.At
	el.hash = (el.hash^uint64(e.At)^e.Order<<40)*1099511628211 + el.events.Added()
	e.What()
	return true
}

// tracef writes an event to the trace.
func (el *eventLoop) tracef(format string, args ...any) {
	if el.trace != nil {
		el.trace(fmt.Sprintf("%10.3fms ", float64(el.now)/1e6) + fmt.Sprintf(format, args...))
	}
}

// between returns a random duration, evenly distributed.
func (el *eventLoop) between(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(el.rng.Int64N(int64(hi-lo)+1))
}

// chance returns true once in n calls, on average.
func (el *eventLoop) chance(n int) bool { return el.rng.IntN(n) == 0 }

// process is a thread of the simulated world, written as sequential code. Its coroutine runs one body after the other:
// a new one is slow to make, and the race detector never frees the memory of one that has ended.
type process struct {
	body  func()
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool
}

type killSignal struct{}

// start begins a process now, after the current event has ended.
func (el *eventLoop) start(body func()) {
	if len(el.idle) == 0 {
		el.idle = append(el.idle, el.newProcess())
	}
	last := len(el.idle) - 1
	p := el.idle[last]
	p.body = body
	el.idle = el.idle[:last]
	el.after(0, func() { el.resume(p) })
}

func (el *eventLoop) newProcess() *process {
	p := &process{}
	p.next, p.stop = iter.Pull(func(yield func(struct{}) bool) {
		p.yield = yield
		defer func() {
			if r := recover(); r != nil && r != (killSignal{}) {
				panic(r)
			}
		}()
		for {
			p.body()
			el.idle = append(el.idle, p)
			el.park()
		}
	})
	el.processes = append(el.processes, p)
	return p
}

func (el *eventLoop) resume(p *process) {
	el.current = p
	p.next()
	el.current = nil
}

// park suspends the running process until another one resumes it.
func (el *eventLoop) park() {
	if !el.current.yield(struct{}{}) {
		panic(killSignal{})
	}
}

func (el *eventLoop) sleep(d time.Duration) {
	p := el.current
	el.after(d, func() { el.resume(p) })
	el.park()
}

// end stops all remaining processes.
func (el *eventLoop) end() {
	for _, p := range el.processes {
		p.stop()
	}
	el.processes = nil
	el.idle = nil
}

// waitQueue is an event that processes can wait for.
type waitQueue struct{ waiting []*waiter }

type waiter struct {
	p     *process
	woken bool
}

// wait suspends the running process until wakeAll is called for the queue.
func (el *eventLoop) wait(queue *waitQueue) {
	queue.waiting = append(queue.waiting, &waiter{p: el.current})
	el.park()
}

// waitFor is wait with a limit of d.
func (el *eventLoop) waitFor(queue *waitQueue, d time.Duration) {
	w := &waiter{p: el.current}
	queue.waiting = append(queue.waiting, w)
	el.after(d, func() { el.wake(w) })
	el.park()
}

func (el *eventLoop) wake(w *waiter) {
	if w.woken {
		return
	}
	w.woken = true
	el.resume(w.p)
}

// wakeAll wakes all processes that wait now.
func (el *eventLoop) wakeAll(queue *waitQueue) {
	for _, w := range queue.waiting {
		el.after(0, func() { el.wake(w) })
	}
	queue.waiting = nil
}

// rwSemaphore is a read-write semaphore of the kernel. It is granted in order of arrival. So a process that waits for
// the exclusive lock blocks later ones that want to share it.
type rwSemaphore struct {
	shared    int
	exclusive bool
	queue     []lockWaiter
}

type lockWaiter struct {
	p         *process
	exclusive bool
}

func (s *rwSemaphore) canTake(exclusive bool) bool {
	return !s.exclusive && (!exclusive || s.shared == 0)
}

func (s *rwSemaphore) take(exclusive bool) {
	if exclusive {
		s.exclusive = true
	} else {
		s.shared++
	}
}

func (el *eventLoop) lock(l *rwSemaphore, exclusive bool) {
	if len(l.queue) == 0 && l.canTake(exclusive) {
		l.take(exclusive)
		return
	}
	l.queue = append(l.queue, lockWaiter{el.current, exclusive})
	el.park()
}

func (el *eventLoop) unlock(l *rwSemaphore, exclusive bool) {
	if exclusive {
		l.exclusive = false
	} else {
		l.shared--
	}
	for len(l.queue) > 0 && l.canTake(l.queue[0].exclusive) {
		next := l.queue[0]
		l.queue = l.queue[1:]
		l.take(next.exclusive)
		el.after(0, func() { el.resume(next.p) })
	}
}
