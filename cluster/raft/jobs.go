package raft

import "sync"

// jobQueue passes jobs to one goroutine, in order. It has no limit of its own, because the library limits the number of
// operations in flight.
type jobQueue[T any] struct {
	mu    sync.Mutex
	list  []T
	ready chan struct{} // one slot: list may have jobs
}

func newJobQueue[T any]() *jobQueue[T] {
	return &jobQueue[T]{ready: make(chan struct{}, 1)}
}

// push adds a job. It never blocks.
func (j *jobQueue[T]) push(t T) {
	j.mu.Lock()
	j.list = append(j.list, t)
	j.mu.Unlock()
	select {
	case j.ready <- struct{}{}:
	default:
	}
}

// takeAll waits for jobs and returns all of them. It returns nil once done is closed and the queue is empty.
func (j *jobQueue[T]) takeAll(done <-chan struct{}) []T {
	for {
		j.mu.Lock()
		list := j.list
		j.list = nil
		j.mu.Unlock()
		if len(list) > 0 {
			return list
		}
		select {
		case <-j.ready:
		case <-done:
			return nil
		}
	}
}
