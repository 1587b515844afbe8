package plane

import (
	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Retry runs a failed or cancelled task again, with the same id. For any other task the error is fault.Conflict. The
// task no longer follows any others.
type Retry struct{ ID uint64 }

func (o *Retry) fields(f *wire.FieldCodec) { wire.Uints(f, &o.ID) }
func (*Retry) check() error                { return nil }

func (o *Retry) apply(m *stateMutator) (Result, error) {
	t, err := m.loadRetriedTask(o.ID)
	if err != nil {
		return Result{}, err
	}

	t.After = nil
	t.AfterBatches = nil
	return m.reopenTask(&t)
}

// Requeue is like Retry, but the task waits for Spec.After and Spec.AfterBatches again. The error is fault.Refused if
// one of those tasks has failed, was cancelled or is forgotten.
type Requeue struct{ ID uint64 }

func (o *Requeue) fields(f *wire.FieldCodec) { wire.Uints(f, &o.ID) }
func (*Requeue) check() error                { return nil }
func (*Requeue) level() uint32               { return level.TrueResults }

func (o *Requeue) apply(m *stateMutator) (Result, error) {
	t, err := m.loadRetriedTask(o.ID)
	if err != nil {
		return Result{}, err
	}
	if t.HasStarted() {
		return m.reopenTask(&t)
	}

	for _, id := range t.After {
		if !m.load(key(keyTask, id), &Task{}) {
			return Result{}, fault.New("task retry", fault.Refused,
				"task %d, which it follows, has left the history", id)
		}
	}
	if err := m.awaitDependencies("task retry", &t); err != nil {
		return Result{}, err
	}
	if err := m.awaitBatches("task retry", &t, map[uint64]uint64{}); err != nil {
		return Result{}, err
	}

	t.Ending = Ending{} // it blames a task that is under way again
	return m.reopenTask(&t)
}

// HasStarted reports whether t has had an attempt. If so, all tasks that it follows have succeeded, even if the history
// no longer has them.
func (t *Task) HasStarted() bool { return t.Attempt > 0 }

// loadRetriedTask loads a task that has failed or was cancelled.
func (m *stateMutator) loadRetriedTask(id uint64) (Task, error) {
	t, err := m.loadTask(id)
	if err == nil && t.State != TaskFailed && t.State != TaskCancelled {
		err = fault.New("task retry", fault.Conflict, "%d is %s", id, t.State)
	}
	return t, err
}

// reopenTask makes an ended task pending.
func (m *stateMutator) reopenTask(t *Task) (Result, error) {
	schedule := m.loadSchedule()
	if err := m.takeQueueRoom("task retry", schedule, t.Owner, 1); err != nil {
		return Result{}, err
	}

	var batch Batch
	m.load(key(keyBatch, t.Batch), &batch)
	m.delete(key(keyEnded, t.endSeq, t.ID))
	schedule.Remembered--
	schedule.Pending++

	t.State = TaskPending
	t.Cancelled = false
	t.Moving = false
	t.Failures = 0
	t.Lost = 0
	t.endSeq = 0
	t.Submitted = m.opCtx.Time
	if !m.isPinnedToPeer(t) {
		t.OnlyPeer = ""
	}

	// When t ended, an alarm was set to cancel the tasks that wait for t (--after). Remove that alarm. Tasks that it
	// has already cancelled stay cancelled, and the others now wait for the new attempt.
	m.disarmAlarm(t.ID)
	if t.Waits != ForDependency {
		m.admitTask(schedule, &batch, t)
	}
	m.saveTask(t)
	m.save(key(keyBatch, batch.First), &batch)
	m.saveSchedule(schedule)
	return Result{ID: t.ID}, nil
}
