package worker

import (
	"maps"
	"sync"
	"time"
)

// avoidFor is how long this peer leaves an unfit task to the other peers.
const avoidFor = 2 * time.Second

// unfit lists the tasks that this peer has given back because it lacks a runtime that they need. If no other peer takes
// such a task within avoidFor, this peer takes it again, and the task fails with an explanation. Safe for concurrent
// use.
type unfit struct {
	mu    sync.Mutex
	since map[uint64]time.Duration // by task
}

// first records that this machine cannot run a task. It returns true the first time, and false the second time.
func (u *unfit) first(task uint64, now time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, known := u.since[task]; known {
		delete(u.since, task)
		return false
	}
	if u.since == nil {
		u.since = map[uint64]time.Duration{}
	}
	maps.DeleteFunc(u.since, func(_ uint64, since time.Duration) bool { return now-since > time.Hour })
	u.since[task] = now
	return true
}

// avoids reports whether this peer leaves a task to others for now.
func (u *unfit) avoids(task uint64, now time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	since, known := u.since[task]
	return known && now-since < avoidFor
}
