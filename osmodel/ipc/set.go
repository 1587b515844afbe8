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
	values  []int
	undo    map[string][]int
	waiting waitQueue[[]SetOp]
	removed bool
}

// NewSet makes n semaphores with value 0.
func NewSet(n int) (*Set, error) {
	if n < 1 || n > 1000 {
		return nil, ErrInvalid
	}
	return &Set{values: make([]int, n), undo: map[string][]int{}}, nil
}

// Values returns all values.
func (s *Set) Values() []int { return slices.Clone(s.values) }

// tryApply carries out the whole vector if it can be done now.
func (s *Set) tryApply(who string, ops []SetOp) (bool, error) {
	// The operations work on a copy, so that a vector that blocks or overflows changes nothing.
	next := slices.Clone(s.values)
	for _, op := range ops {
		switch {
		case op.Delta == 0 && next[op.Number] != 0, next[op.Number]+op.Delta < 0:
			return false, nil
		case next[op.Number]+op.Delta > MaxSetValue:
			return false, ErrOverflow
		}
		next[op.Number] += op.Delta
	}

	s.values = next
	for _, op := range ops {
		if op.Undo {
			if s.undo[who] == nil {
				s.undo[who] = make([]int, len(s.values))
			}
			s.undo[who][op.Number] -= op.Delta
		}
	}
	return true, nil
}

// Op carries out a vector, or waits until all of it can be done. With noWait the error is ErrAgain instead.
func (s *Set) Op(who string, ops []SetOp, noWait bool) (blocked bool, wakes []Wake, err error) {
	switch {
	case s.removed:
		return false, nil, ErrRemoved
	case s.waiting.has(who):
		return false, nil, ErrWaiting
	case len(ops) == 0 || slices.ContainsFunc(ops, func(op SetOp) bool {
		return op.Number < 0 || op.Number >= len(s.values) || op.Delta > MaxSetValue || op.Delta < -MaxSetValue
	}):
		return false, nil, ErrInvalid
	}

	done, err := s.tryApply(who, ops)
	switch {
	case err != nil:
		return false, nil, err
	case done:
		return false, s.serveWaiting(), nil
	case noWait:
		return false, nil, ErrAgain
	}
	s.waiting = append(s.waiting, waiter[[]SetOp]{who, slices.Clone(ops)})
	return true, nil, nil
}

// serveWaiting carries out waiting vectors as long as one can be done. A caller whose vector overflows is woken with
// the error.
func (s *Set) serveWaiting() (wakes []Wake) {
	for i := 0; i < len(s.waiting); i++ {
		w := s.waiting[i]
		done, err := s.tryApply(w.who, w.want)
		if !done && err == nil {
			continue
		}
		wakes = append(wakes, Wake{Who: w.who, Err: err})
		s.waiting = slices.Delete(s.waiting, i, i+1)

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
	for _, u := range s.undo {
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
	s.waiting.remove(who)
	for i, d := range s.undo[who] {
		s.values[i] = min(max(0, s.values[i]+d), MaxSetValue)
	}
	delete(s.undo, who)
	return s.serveWaiting()
}

// Remove deletes the set and ends all waits with ErrRemoved.
func (s *Set) Remove() (wakes []Wake) {
	for _, w := range s.waiting {
		wakes = append(wakes, Wake{Who: w.who, Err: ErrRemoved})
	}
	*s = Set{removed: true}
	return wakes
}
