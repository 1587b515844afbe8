package raft

import "sync"

// jobQueue is a queue for one goroutine. The consensus library limits its length, because it limits the number of
// operations in flight.
type jobQueue[T any] struct {
	mu    sync.Mutex
	list  []T
	ready chan struct{} // one slot
}

func newJobQueue[T any]() *jobQueue[T] {
	return &jobQueue[T]{ready: make(chan struct{}, 1)}
}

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
