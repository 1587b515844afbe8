// Package runqueue is the run queue of real tasks. It adds real time, a lock and a limit to a discipline of
// osmodel/cpu/discipline, which is the code that the simulator runs.
//
// The discipline can change while tasks wait and run. A change keeps the order of arrival, but resets what the old
// discipline knew of each task, such as its level or share.
package runqueue

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/net/fault"
	"dfs/osmodel/cpu/discipline"
)

// Options tune a Queue. The zero value is first come first served, in milliseconds of the system clock.
type Options struct {
	Discipline discipline.Options // with times in ticks
	Tick       time.Duration      // default 1 ms
	Max        int                // limit on waiting and running tasks, default 100,000; each takes about 300 bytes
	Now        func() time.Time   // default time.Now
}

// Task is a task in the queue.
type Task struct {
	ID       string
	Priority int           // higher is more important; or the tickets or nice value that the discipline uses
	Estimate time.Duration // expected CPU time; 0: unknown, which counts as long
}

// Queue is a run queue. Safe for concurrent use. No call blocks.
type Queue struct {
	opts  Options
	start time.Time

	mu      sync.Mutex
	ready   *discipline.Queue
	tasks   map[string]*taskEntry // waiting and running
	nextSeq int
}

type taskEntry struct {
	discipline.Item
	running bool
}

// unknownBurst is the burst of a task without an estimate, in ticks.
const unknownBurst = 1 << 40

// New makes an empty queue. fault.Invalid: the options of the discipline are invalid.
func New(opts Options) (*Queue, error) {
	if opts.Tick <= 0 {
		opts.Tick = time.Millisecond
	}
	if opts.Max <= 0 {
		opts.Max = 100_000
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}

	q, err := discipline.New(opts.Discipline)
	if err != nil {
		return nil, fault.WrapKind("queue", fault.Invalid, err)
	}
	return &Queue{opts: opts, start: opts.Now(), ready: q, tasks: map[string]*taskEntry{}}, nil
}

func (q *Queue) nowLocked() int64 { return int64(q.opts.Now().Sub(q.start) / q.opts.Tick) }

// ticks rounds up, so that every run counts.
func (q *Queue) ticks(d time.Duration) int64 { return int64((d + q.opts.Tick - 1) / q.opts.Tick) }

// Push makes t ready. fault.Exist: it is in the queue already; fault.Quota: the queue is full; fault.Invalid: its
// priority is invalid for the discipline.
func (q *Queue) Push(t Task) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.tasks[t.ID] != nil:
		return fault.New("queue push", fault.Exist, "task %s", t.ID)
	case len(q.tasks) >= q.opts.Max:
		return fault.New("queue push", fault.Quota, "%d tasks wait or run", len(q.tasks))
	}

	burst := int64(unknownBurst)
	if t.Estimate > 0 {
		burst = q.ticks(t.Estimate)
	}

	now := q.nowLocked()
	item := discipline.Item{ID: t.ID, Seq: q.nextSeq, Arrival: now, Burst: burst, Priority: t.Priority}
	if err := discipline.Validate(q.opts.Discipline.Name, item); err != nil {
		return fault.WrapKind("queue push", fault.Invalid, err)
	}

	q.nextSeq++
	q.tasks[t.ID] = &taskEntry{Item: item}
	q.ready.Push(now, item)
	return nil
}

// Pop takes the next task to run, and the length of its slice; 0 means until it ends. The task counts as running until
// Return or Done.
func (q *Queue) Pop() (id string, slice time.Duration, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	item, ticks, ok := q.ready.Pop(q.nowLocked())
	if ok {
		q.tasks[item.ID].running = true
	}
	return item.ID, time.Duration(ticks) * q.opts.Tick, ok
}

// Charge notes how long the running task id had the CPU since Pop or the last Charge. A part of a tick counts as a
// whole one.
func (q *Queue) Charge(id string, d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.tasks[id]; e != nil && e.running {
		e.Burst = max(0, e.Burst-q.ticks(d))
		q.ready.Charge(q.nowLocked(), id, q.ticks(d))
	}
}

// Return puts the running task id back, because its slice is over or another task preempts it.
func (q *Queue) Return(id string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.tasks[id]; e != nil && e.running {
		e.running = false
		q.ready.Return(q.nowLocked(), id)
	}
}

// Done removes task id, which may wait or run. It reports whether the task was known.
func (q *Queue) Done(id string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.tasks, id)
	return q.ready.Remove(id)
}

// Preempts reports whether the running task id should give up the CPU now.
func (q *Queue) Preempts(id string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.ready.Preempts(q.nowLocked(), id)
}

// Len returns the number of waiting tasks.
func (q *Queue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.ready.Len()
}

// Waiting returns the ids of the waiting tasks in the order of entry.
func (q *Queue) Waiting() []string {
	q.mu.Lock()
	defer q.mu.Unlock()
	var ids []string
	for _, item := range q.ready.Waiting() {
		ids = append(ids, item.ID)
	}
	return ids
}

// Switch changes the discipline. Running tasks continue. fault.Invalid: the options are invalid, or the priority of a
// task is invalid for the new discipline; then nothing changes.
func (q *Queue) Switch(opts discipline.Options) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	newQueue, err := discipline.New(opts)
	if err != nil {
		return fault.WrapKind("queue switch", fault.Invalid, err)
	}

	for _, e := range q.tasks {
		if err := discipline.Validate(opts.Name, e.Item); err != nil {
			return fault.WrapKind("queue switch", fault.Invalid, fmt.Errorf("%s: %w", opts.Name, err))
		}
	}

	// Running tasks pass through the new queue first. It is empty then, so each is popped at once.
	now := q.nowLocked()
	for _, e := range q.bySubmissionLocked() {
		if e.running {
			newQueue.Push(now, e.Item)
			newQueue.Pop(now)
		}
	}

	for _, item := range q.ready.Waiting() {
		newQueue.Push(now, item)
	}

	q.ready = newQueue
	q.opts.Discipline = opts
	return nil
}

// bySubmissionLocked returns the tasks in order of submission.
func (q *Queue) bySubmissionLocked() []*taskEntry {
	return slices.SortedFunc(maps.Values(q.tasks), func(a, b *taskEntry) int { return a.Seq - b.Seq })
}
