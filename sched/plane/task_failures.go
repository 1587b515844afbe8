package plane

import (
	"cmp"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A sweep consists of the tasks that share one Spec.MaxFailures. It may span many Submit ops. When so many of its
// tasks have failed, the sweep is stopped: its pending tasks are cancelled, and its running attempts finish.
//
//	03 'j' member 00 sweep          type sweepCounts; as long as one of the tasks is stored
//	03 'p' member 00 sweep id       task that has not ended, and that no stop has dealt with yet
const (
	keySweep     = 'j'
	keySweepTask = 'p'
)

// StoppedText is the Ending.Error of a task that was cancelled because of Spec.MaxFailures.
const StoppedText = "its batch has reached --max-failures"

type sweepCounts struct {
	Stored uint64 // tasks whose records are still stored
	Failed uint64 // failures since the submission or the last ResetFailures op
}

func (c *sweepCounts) fields(f *wire.FieldCodec) { wire.Uints(f, &c.Stored, &c.Failed) }

// sweepKey returns a key of t's sweep. It includes the member, who could copy the number of another's sweep.
func (t *Task) sweepKey(kind byte, more ...any) []byte {
	member := ""
	if IsMember(t.Owner) {
		member = t.Owner
	}
	return key(kind, append([]any{member, nameTerminator, cmp.Or(t.Sweep, t.Batch)}, more...)...)
}

// updateSweep changes the counts of t's sweep, if it has one.
func (m *stateMutator) updateSweep(t *Task, change func(*sweepCounts)) {
	if t.MaxFailures == 0 {
		return
	}

	var counts sweepCounts
	m.load(t.sweepKey(keySweep), &counts)
	change(&counts)
	if counts.Stored == 0 {
		m.delete(t.sweepKey(keySweep))
		return
	}
	m.save(t.sweepKey(keySweep), &counts)
}

func (m *stateMutator) isSweepStopped(t *Task) bool {
	var counts sweepCounts
	return t.MaxFailures > 0 && m.load(t.sweepKey(keySweep), &counts) && counts.Failed >= t.MaxFailures
}

// listInSweep lets a stop find the pending task t.
func (m *stateMutator) listInSweep(t *Task) {
	if t.MaxFailures > 0 {
		m.putRaw(t.sweepKey(keySweepTask, t.ID), nil)
	}
}

// countEndInSweep counts the end of t. It reports whether other tasks must be cancelled because of it.
func (m *stateMutator) countEndInSweep(t *Task) bool {
	if t.MaxFailures == 0 {
		return false
	}

	m.delete(t.sweepKey(keySweepTask, t.ID))
	if t.State == TaskFailed {
		m.updateSweep(t, func(c *sweepCounts) { c.Failed++ })
	}
	return len(m.stoppedKeys(t, 1)) > 0
}

// stoppedKeys returns up to limit keys of the tasks that the failure of t stops.
func (m *stateMutator) stoppedKeys(t *Task, limit int) [][]byte {
	if t.State != TaskFailed || !m.isSweepStopped(t) {
		return nil
	}
	keys, _ := m.scanKeys(t.sweepKey(keySweepTask), nil, limit)
	return keys
}

// cancelIfStopped cancels a pending task whose sweep is stopped, and reports whether it has. Take calls it too, so
// that no task starts before the stop has reached it, or after a failed or lost attempt.
func (m *stateMutator) cancelIfStopped(schedule *Schedule, t *Task) bool {
	if t.State != TaskPending || !m.isSweepStopped(t) {
		return false
	}

	m.removePending(schedule, t)
	t.Ending = Ending{Cause: "cancelled", Error: StoppedText}
	m.endTask(schedule, t, TaskCancelled)
	m.notifyTopic(TopicTasks)
	return true
}

// ResetFailures sets the count of failures in the sweep of a task to zero, so that its tasks can be retried. The task
// must have failed or been cancelled; otherwise the op changes nothing.
type ResetFailures struct{ ID uint64 }

func (o *ResetFailures) fields(f *wire.FieldCodec) { wire.Uints(f, &o.ID) }
func (*ResetFailures) check() error                { return nil }
func (*ResetFailures) level() uint32               { return level.Level28 }

func (o *ResetFailures) apply(m *stateMutator) (Result, error) {
	t, err := m.loadRetriedTask(o.ID)
	if fault.KindOf(err) == fault.Conflict {
		return Result{Outcome: Repeat}, nil
	}
	if err != nil {
		return Result{}, err
	}

	m.updateSweep(&t, func(c *sweepCounts) { c.Failed = 0 })
	return Result{ID: t.ID}, nil
}
