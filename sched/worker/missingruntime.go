package worker

import (
	"maps"
	"sync"
	"time"
)

// avoidFor is how long this peer leaves a task to the other peers after it has lacked the task's runtime.
const avoidFor = 2 * time.Second

// missingRuntime lists the tasks that this peer has started and then given back, because they need a runtime that this
// machine lacks. Other peers get avoidFor to take such a task. If none does, this peer takes the task again, and this
// time lets it fail with an explanation. Safe for concurrent use.
type missingRuntime struct {
	mu    sync.Mutex
	since map[uint64]time.Duration // by task
}

// recordFirst records that this machine cannot run a task. It returns true the first time, when the caller should give
// the task back. It returns false the second time, when the task should fail.
func (u *missingRuntime) recordFirst(task uint64, now time.Duration) bool {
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
func (u *missingRuntime) avoids(task uint64, now time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	since, known := u.since[task]
	return known && now-since < avoidFor
}
