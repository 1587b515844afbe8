package worker

import (
	"maps"
	"sync"
	"time"
)

// avoidTaskFor is how long this peer leaves a task to the other peers after it has lacked the task's runtime.
const avoidTaskFor = 2 * time.Second

// missingRuntimeTasks lists the tasks that this peer has started and then given back, because they need a runtime that
// this machine lacks. Other peers get avoidTaskFor to take such a task. If none does, this peer takes the task again,
// and this time lets it fail with an explanation. Safe for concurrent use.
type missingRuntimeTasks struct {
	mu          sync.Mutex
	givenBackAt map[uint64]time.Duration // by task
}

// recordFirst records that this machine cannot run a task. It returns true the first time, when the caller should give
// the task back. It returns false the second time, when the task should fail.
func (t *missingRuntimeTasks) recordFirst(task uint64, now time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, known := t.givenBackAt[task]; known {
		delete(t.givenBackAt, task)
		return false
	}

	if t.givenBackAt == nil {
		t.givenBackAt = map[uint64]time.Duration{}
	}
	maps.DeleteFunc(t.givenBackAt, func(_ uint64, since time.Duration) bool { return now-since > time.Hour })
	t.givenBackAt[task] = now
	return true
}

// shouldAvoid reports whether this peer leaves a task to others for now.
func (t *missingRuntimeTasks) shouldAvoid(task uint64, now time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	since, known := t.givenBackAt[task]
	return known && now-since < avoidTaskFor
}
