package plane

import (
	"fmt"
	"time"

	"dfs/cluster/fault"
)

// Keys of the cache of results. A digest is the value of Spec.Same.
//
//	03 'V' digest   the task that has the result, and when it ended
//	03 'v' number   the digests, oldest first
const (
	keyMemo  = 'V'
	keyMemos = 'v'
)

// The defaults of SetResults.
const (
	usualResults = 100
	usualFresh   = time.Hour
)

// cachedResult is an entry of the cache of results. It refers to the task whose record has the result.
type memo struct {
	Task   uint64
	At     int64
	Number uint64
}

func (x *memo) fields(f *fields) {
	f.uint(&x.Task)
	f.int(&x.At)
	f.uint(&x.Number)
}

// keepResult enters the result of t in the cache, if the submitter or the runtime guarantees that it is repeatable.
func (m *machine) keepResult(s *Schedule, t *Task) {
	if len(t.Same) == 0 || s.Results == 0 || !t.Certain && !t.Repeatable {
		return
	}
	var old memo
	if m.load(key(keyMemo, string(t.Same)), &old) {
		m.delete(key(keyMemos, old.Number))
	} else {
		s.memos++
	}
	x := memo{Task: t.ID, At: m.c.Time, Number: m.token()}
	m.save(key(keyMemo, string(t.Same)), &x)
	m.put(key(keyMemos, x.Number), t.Same)
	m.forgetResults(s)
}

// forgetResults removes the oldest results above the limit.
func (m *machine) forgetResults(s *Schedule) {
	if s.memos <= s.Results {
		return
	}
	ks, sames := m.keys(key(keyMemos), nil, int(s.memos-s.Results))
	for i, k := range ks {
		m.delete(k)
		m.delete(key(keyMemo, string(sames[i])))
		s.memos--
	}
}

// useResult looks for t in the cache of results. If it returns true, it has copied the result into t, and the caller
// must end t. With --cached, t accepts any cached result. Without --cached, t accepts only a result that the runtime
// has verified as repeatable.
func (m *machine) useResult(s *Schedule, t *Task) bool {
	if len(t.Same) == 0 || s.Results == 0 {
		return false
	}
	var x memo
	var was Task
	if !m.load(key(keyMemo, string(t.Same)), &x) || m.c.Time-x.At >= s.Fresh || !m.load(key(keyTask, x.Task), &was) ||
		!t.Certain && !was.Repeatable {
		s.Misses++
		return false
	}
	s.Hits++
	t.Of, t.Peer, t.Attempt, t.Why = was.ID, was.Peer, was.Attempt, fmt.Sprintf("it had this result as task %d", was.ID)
	t.Ending = Ending{Cause: was.Cause, Result: was.Result}
	t.Started, t.Ended = m.c.Time, m.c.Time
	t.Waits = ForTurn // it does not count as an active task of its array
	return true
}

// SetResults sets how many results can be used again, and for how long. With 0 results every task runs.
type SetResults struct {
	Most  uint64
	Fresh int64 // nanoseconds
}

func (o *SetResults) fields(f *fields) {
	f.uint(&o.Most)
	f.int(&o.Fresh)
}

func (o *SetResults) check() error {
	if o.Most > ResultsMax || o.Fresh < 0 || o.Fresh > int64(TTLMax) {
		return fault.New("results", fault.Invalid, "at most %d, for at most %v", ResultsMax, TTLMax)
	}
	return nil
}

func (o *SetResults) apply(m *machine) (Result, error) {
	s := m.schedule()
	s.Results, s.Fresh = o.Most, o.Fresh
	m.forgetResults(s)
	m.saveSchedule(s)
	return Result{}, nil
}
