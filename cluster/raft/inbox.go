package raft

import "sync"

// inbox is the queue of events for the core, in order of arrival. It has no goroutine of its own. A goroutine that
// posts while no other works becomes the worker. It runs the queued events and those that others post meanwhile, and
// only then returns. An event therefore needs no switch between goroutines, and a poster never waits for a lock that is
// held during work.
type inbox struct {
	run func([]func()) // runs one turn: the events, and then their effects

	mu       sync.Mutex
	idleCond sync.Cond // on mu; signals that draining has become false
	events   []func()
	started  bool // events may run
	draining bool // a goroutine is running events
}

func newInbox(run func([]func())) *inbox {
	q := &inbox{run: run}
	q.idleCond.L = &q.mu
	return q
}

// post queues fn, however long the queue is, and may run it before returning. The queue stays bounded because the
// number of posters is limited, and most of them wait for their event. Nothing runs before start.
func (q *inbox) post(fn func()) { q.add(fn, false) }

// offer is like post, but drops fn if inboxMax events are waiting.
func (q *inbox) offer(fn func()) { q.add(fn, true) }

func (q *inbox) add(fn func(), bounded bool) {
	q.mu.Lock()
	if !bounded || len(q.events) < inboxMax {
		q.events = append(q.events, fn)
	}

	// The working goroutine, or start, will run this event.
	if !q.started || q.draining {
		q.mu.Unlock()
		return
	}
	q.runQueued()
}

// start lets events run, beginning with first.
func (q *inbox) start(first func()) {
	q.mu.Lock()
	q.events = append([]func(){first}, q.events...)
	q.started = true
	q.runQueued()
}

// stop waits until the running turn has ended. Events that are still queued, or posted later, never run.
func (q *inbox) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.started = false
	for q.draining {
		q.idleCond.Wait()
	}
}

// runQueued runs the queued events. The caller holds mu, and runQueued releases it.
func (q *inbox) runQueued() {
	q.draining = true
	defer func() {
		q.draining = false
		q.idleCond.Broadcast()
		q.mu.Unlock()
	}()
	for q.started && len(q.events) > 0 {
		fns := q.events
		q.events = nil
		q.mu.Unlock()

		// The deferred Lock keeps the cleanup above correct even if an event panics.
		func() {
			defer q.mu.Lock()
			q.run(fns)
		}()
	}
}
