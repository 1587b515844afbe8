package ipc

import "slices"

// MaxSetValue is the largest value in a Set, SEMVMX.
const MaxSetValue = 32767

// SetOp is an operation of a vector. A Delta above 0 is added, one below 0 is taken off, and 0 waits until the value is
// 0. With Undo, the operation is undone when its caller exits.
type SetOp struct {
	Number int
	Delta  int
	Undo   bool
}

// Set is a set of System V semaphores (semop(2)). A vector of operations is carried out as a whole or not at all.
type Set struct {
	values       []int
	undoByCaller map[string][]int
	waiters      waitQueue[[]SetOp]
	removed      bool
}

// NewSet makes n semaphores with value 0.
func NewSet(n int) (*Set, error) {
	if n < 1 || n > 1000 {
		return nil, ErrInvalid
	}
	return &Set{values: make([]int, n), undoByCaller: map[string][]int{}}, nil
}

// Values returns all values.
func (s *Set) Values() []int { return slices.Clone(s.values) }

// tryApply carries out the whole vector if it can be done now.
func (s *Set) tryApply(who string, ops []SetOp) (bool, error) {
	// The operations work on a copy, so that a vector that blocks or overflows changes nothing.
	newValues := slices.Clone(s.values)
	for _, op := range ops {
		switch {
		case op.Delta == 0 && newValues[op.Number] != 0, newValues[op.Number]+op.Delta < 0:
			return false, nil
		case newValues[op.Number]+op.Delta > MaxSetValue:
			return false, ErrOverflow
		}
		newValues[op.Number] += op.Delta
	}

	s.values = newValues
	for _, op := range ops {
		if op.Undo {
			if s.undoByCaller[who] == nil {
				s.undoByCaller[who] = make([]int, len(s.values))
			}
			s.undoByCaller[who][op.Number] -= op.Delta
		}
	}
	return true, nil
}

// Op carries out a vector, or waits until all of it can be done. With noWait the error is ErrAgain instead.
func (s *Set) Op(who string, ops []SetOp, noWait bool) (blocked bool, wakes []Wake, err error) {
	switch {
	case s.removed:
		return false, nil, ErrRemoved
	case s.waiters.has(who):
		return false, nil, ErrWaiting
	case len(ops) == 0 || slices.ContainsFunc(ops, func(op SetOp) bool {
		return op.Number < 0 || op.Number >= len(s.values) || op.Delta > MaxSetValue || op.Delta < -MaxSetValue
	}):
		return false, nil, ErrInvalid
	}

	applied, err := s.tryApply(who, ops)
	switch {
	case err != nil:
		return false, nil, err
	case applied:
		return false, s.serveWaiting(), nil
	case noWait:
		return false, nil, ErrAgain
	}
	s.waiters = append(s.waiters, waiter[[]SetOp]{who, slices.Clone(ops)})
	return true, nil, nil
}

// serveWaiting carries out waiting vectors as long as one can be done. A caller whose vector overflows is woken with
// the error.
func (s *Set) serveWaiting() (wakes []Wake) {
	for i := 0; i < len(s.waiters); i++ {
		w := s.waiters[i]
		applied, err := s.tryApply(w.caller, w.request)
		if !applied && err == nil {
			continue
		}
		wakes = append(wakes, Wake{Who: w.caller, Err: err})
		s.waiters = slices.Delete(s.waiters, i, i+1)

		// The values have changed, so an earlier vector may be possible now.
		i = -1
	}
	return wakes
}

// SetValue sets a value and clears the undo of all callers for it.
func (s *Set) SetValue(number, value int) ([]Wake, error) {
	if s.removed {
		return nil, ErrRemoved
	}
	if number < 0 || number >= len(s.values) || value < 0 || value > MaxSetValue {
		return nil, ErrInvalid
	}
	s.values[number] = value
	for _, u := range s.undoByCaller {
		u[number] = 0
	}
	return s.serveWaiting(), nil
}

// Exit ends who. Its wait ends without a wake, and its operations with Undo are undone, while values stay between 0 and
// MaxSetValue.
func (s *Set) Exit(who string) []Wake {
	if s.removed {
		return nil
	}
	s.waiters.remove(who)
	for i, d := range s.undoByCaller[who] {
		s.values[i] = min(max(0, s.values[i]+d), MaxSetValue)
	}
	delete(s.undoByCaller, who)
	return s.serveWaiting()
}

// Remove deletes the set and ends all waits with ErrRemoved.
func (s *Set) Remove() (wakes []Wake) {
	for _, w := range s.waiters {
		wakes = append(wakes, Wake{Who: w.caller, Err: ErrRemoved})
	}
	*s = Set{removed: true}
	return wakes
}
