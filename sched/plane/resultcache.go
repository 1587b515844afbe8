package plane

import (
	"fmt"
	"time"

	"dfs/cluster/level"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Keys of the cache of results. A digest is the value of Spec.Same.
//
//	03 'V' digest   the task that has the result, and when it ended
//	03 'v' number   the digests, oldest first
const (
	keyCached      = 'V'
	keyCachedOrder = 'v'
)

// The defaults of SetResults.
const (
	defaultResults   = 100
	defaultResultTTL = time.Hour
)

// cachedResult is an entry of the cache of results. It refers to the task whose record has the result.
type cachedResult struct {
	Task   uint64
	At     int64
	Number uint64
}

func (x *cachedResult) fields(f *wire.FieldCodec) {
	wire.Uints(f, &x.Task)
	wire.Ints(f, &x.At)
	wire.Uints(f, &x.Number)
}

// cacheResult enters the result of t in the cache, if the submitter or the runtime guarantees that it is repeatable.
func (m *stateMutator) cacheResult(schedule *Schedule, t *Task) {
	if len(t.Same) == 0 || schedule.Results == 0 || (!t.TrustCache && !t.Repeatable) {
		return
	}

	var old cachedResult
	if m.load(key(keyCached, string(t.Same)), &old) {
		m.delete(key(keyCachedOrder, old.Number))
	} else {
		schedule.cachedResults++
	}

	entry := cachedResult{Task: t.ID, At: m.opCtx.Time, Number: m.nextToken()}
	m.save(key(keyCached, string(t.Same)), &entry)
	m.putRaw(key(keyCachedOrder, entry.Number), t.Same)
	m.pruneResults(schedule)
}

// pruneResults removes the oldest results above the limit.
func (m *stateMutator) pruneResults(schedule *Schedule) {
	if schedule.cachedResults <= schedule.Results {
		return
	}
	keys, digests := m.scanKeys(key(keyCachedOrder), nil, int(schedule.cachedResults-schedule.Results))
	for i, k := range keys {
		m.delete(k)
		m.delete(key(keyCached, string(digests[i])))
		schedule.cachedResults--
	}
}

// reuseResult looks for t in the cache of results. If it returns true, it has copied the result into t, and the caller
// must end t. With --cached, t accepts any cached result. Without --cached, t accepts only a result that the runtime
// has verified as repeatable.
func (m *stateMutator) reuseResult(schedule *Schedule, t *Task) bool {
	if len(t.Same) == 0 || schedule.Results == 0 {
		return false
	}

	var entry cachedResult
	var sourceTask Task
	if !m.load(key(keyCached, string(t.Same)), &entry) || !m.isFresh(entry, schedule) ||
		!m.load(key(keyTask, entry.Task), &sourceTask) ||
		(!t.TrustCache && !sourceTask.Repeatable) {
		schedule.Misses++
		return false
	}

	schedule.Hits++
	t.ResultFrom = sourceTask.ID
	t.Peer = sourceTask.Peer
	t.Attempt = sourceTask.Attempt
	t.Why = fmt.Sprintf("it had this result as task %d", sourceTask.ID)
	t.Ending = Ending{Cause: sourceTask.Cause, Result: sourceTask.Result, Stdin: sourceTask.Stdin}
	t.Started = m.opCtx.Time
	t.Ended = m.opCtx.Time
	t.Waits = ForArray // it does not count as an active task of its array
	return true
}

// isFresh reports whether a result is young enough. Since level.Safety, one that was stored by a wrong clock is not.
func (m *stateMutator) isFresh(entry cachedResult, schedule *Schedule) bool {
	if !clock.IsFarAhead(time.Unix(0, entry.At), time.Unix(0, m.opCtx.Time)) {
		return m.opCtx.Time-entry.At < schedule.Fresh
	}
	return !m.hasLevel(level.Safety)
}

// SetResults sets how many results can be used again, and for how long. With 0 results every task runs.
type SetResults struct {
	Most  uint64
	Fresh int64 // nanoseconds
}

func (o *SetResults) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.Most)
	wire.Ints(f, &o.Fresh)
}

func (o *SetResults) check() error {
	if o.Most > ResultsMax || o.Fresh < 0 || o.Fresh > int64(TTLMax) {
		return fault.New("results", fault.Invalid, "at most %d, for at most %v", ResultsMax, TTLMax)
	}
	return nil
}

func (o *SetResults) apply(m *stateMutator) (Result, error) {
	s := m.loadSchedule()
	s.Results = o.Most
	s.Fresh = o.Fresh
	m.pruneResults(s)
	m.saveSchedule(s)
	return Result{}, nil
}
