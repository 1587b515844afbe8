package ipc

import "cmp"

// MaxSemaphore is the largest value, SEM_VALUE_MAX.
const MaxSemaphore = 1<<31 - 1

// Semaphore is a counting semaphore (sem_overview(7)), or a binary one if its limit is 1. Its value is never negative:
// value = initial + posts - completed waits. It has no owner, so any caller may post; therefore a binary semaphore is
// not a mutex.
type Semaphore struct {
	value, limit int
	waiters      waitQueue[struct{}]
}

// NewSemaphore makes a semaphore with a value and a limit; a limit of 0 means MaxSemaphore.
func NewSemaphore(value, limit int) (*Semaphore, error) {
	limit = cmp.Or(limit, MaxSemaphore)
	if value < 0 || limit < 1 || limit > MaxSemaphore || value > limit {
		return nil, ErrInvalid
	}
	return &Semaphore{value: value, limit: limit}, nil
}

// Value returns the value. It is 0 while a caller waits.
func (s *Semaphore) Value() int { return s.value }

// Waiting returns the waiting callers in order.
func (s *Semaphore) Waiting() (who []string) { return s.waiters.names() }

// TryWait lowers the value by one. The error is ErrAgain if it is 0.
func (s *Semaphore) TryWait() error {
	if s.value == 0 {
		return ErrAgain
	}
	s.value--
	return nil
}

// Wait lowers the value by one, or waits until it can.
func (s *Semaphore) Wait(who string) (blocked bool, err error) {
	if s.waiters.has(who) {
		return false, ErrWaiting
	}
	if s.TryWait() == nil {
		return false, nil
	}
	s.waiters = append(s.waiters, waiter[struct{}]{caller: who})
	return true, nil
}

// Post ends the first wait, or raises the value by one if there is none. The error is ErrOverflow at the limit.
func (s *Semaphore) Post() ([]Wake, error) {
	switch {
	case len(s.waiters) > 0:
		who := s.waiters[0].caller
		s.waiters = s.waiters[1:]
		return []Wake{{Who: who}}, nil
	case s.value == s.limit:
		return nil, ErrOverflow
	}
	s.value++
	return nil, nil
}

// Expire ends a wait of who with ErrTimedOut.
func (s *Semaphore) Expire(who string) []Wake {
	if s.waiters.remove(who) {
		return []Wake{{Who: who, Err: ErrTimedOut}}
	}
	return nil
}
