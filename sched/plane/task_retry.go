package plane

import (
	"cmp"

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

	return m.retryNow(&t)
}

func (m *stateMutator) retryNow(t *Task) (Result, error) {
	t.After = nil
	t.AfterBatches = nil
	t.AfterAny = nil
	return m.reopenTask(t)
}

// Requeue is like Retry, but the task waits for Spec.After and Spec.AfterBatches again. The error is fault.Refused if
// one of those tasks has failed, was cancelled or is forgotten.
//
// Since level.Cooperation, Requeue also accepts a task that needs no retry (see checkRedundantRetry). It then changes
// nothing, and Result.Outcome is the constant Repeat.
type Requeue struct{ ID uint64 }

func (o *Requeue) fields(f *wire.FieldCodec) { wire.Uints(f, &o.ID) }
func (*Requeue) check() error                { return nil }

func (o *Requeue) apply(m *stateMutator) (Result, error) {
	t, err := m.loadRetriedTask(o.ID)
	if fault.KindOf(err) == fault.Conflict && m.hasLevel(level.Cooperation) {
		return Result{ID: t.ID, Outcome: Repeat}, m.checkRedundantRetry(&t)
	}
	if err != nil {
		return Result{}, err
	}
	return m.requeueTask(&t, map[uint64]uint64{})
}

// requeueTask reopens t, which then waits for the tasks that it follows. remainders is as for awaitBatches.
func (m *stateMutator) requeueTask(t *Task, remainders map[uint64]uint64) (Result, error) {
	if t.HasStarted() {
		return m.reopenTask(t)
	}

	for _, id := range t.After {
		if !m.load(key(keyTask, id), &Task{}) {
			return Result{}, fault.New("task retry", fault.Refused,
				"task %d, which it follows, has left the history", id)
		}
	}
	if err := m.awaitPredecessors("task retry", t, remainders); err != nil {
		return Result{}, err
	}

	t.Ending = Ending{} // it blames a task that is under way again
	return m.reopenTask(t)
}

// RetryWith is like Requeue, or with Now like Retry, and gives the task other limits. A limit of 0 stays as it is. The
// task then asks for other resources than were granted to it, so it counts against the quotas like a new one.
type RetryWith struct {
	ID  uint64
	Now bool

	Timeout int64 // as in Spec
	Memory  int64
	CPUs    uint64
}

func (o *RetryWith) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.ID, &o.CPUs)
	wire.Ints(f, &o.Timeout, &o.Memory)
	wire.Bools(f, &o.Now)
}

func (o *RetryWith) check() error {
	spec := Spec{Timeout: o.Timeout, Memory: o.Memory, CPUs: o.CPUs}
	return spec.checkLimits()
}

func (o *RetryWith) apply(m *stateMutator) (Result, error) {
	t, err := m.loadRetriedTask(o.ID)
	if err != nil {
		return Result{}, err
	}
	if err := m.chargeTasks(t.Owner, &t.Spec, 1); err != nil {
		return Result{}, err
	}

	o.SetLimits(&t.Spec)
	if o.Now {
		return m.retryNow(&t)
	}
	return m.requeueTask(&t, map[uint64]uint64{})
}

// SetLimits gives s the limits of the op.
func (o *RetryWith) SetLimits(s *Spec) {
	s.Timeout = cmp.Or(o.Timeout, s.Timeout)
	s.Memory = cmp.Or(o.Memory, s.Memory)
	if o.CPUs > 0 {
		s.CPUs = o.CPUs
		s.RetryCPUs = true
		s.Same = nil // the program sees the number, so its result does not belong under the old digest
	}
}

// Unchanging returns s without the fields that an op may change after the submission.
func (s Spec) Unchanging() Spec {
	s.After = nil
	s.AfterBatches = nil
	s.AfterAny = nil
	s.Timeout = 0
	s.Memory = 0
	s.CPUs = 0
	s.RetryCPUs = false
	s.Same = nil
	return s
}

// WithSecret returns the whole Spec of a confidential task. s is its Spec in the log, which has the newest limits, and
// secret is the one that was submitted.
func (s *Spec) WithSecret(secret Spec) Spec {
	secret.Private = s.Private
	secret.Home = s.Home
	secret.Login = s.Login

	limits := RetryWith{Timeout: s.Timeout, Memory: s.Memory}
	if s.RetryCPUs { // otherwise the log may have 1 for a task without CPUs
		limits.CPUs = s.CPUs
	}
	limits.SetLimits(&secret)
	return secret
}

// HasStarted reports whether t has had an attempt. If so, all tasks that it follows have succeeded, even if the history
// no longer has them.
func (t *Task) HasStarted() bool { return t.Attempt > 0 }

// loadRetriedTask loads a task that has failed or was cancelled.
func (m *stateMutator) loadRetriedTask(id uint64) (Task, error) {
	t, err := m.loadTask(id)
	if err == nil && t.State != TaskFailed && t.State != TaskCancelled {
		err = notRetriableError(&t)
	}
	return t, err
}

func notRetriableError(t *Task) error {
	return fault.New("task retry", fault.Conflict, "%d is %s", t.ID, t.State)
}

// reopenTask makes an ended task pending. The error is fault.Stale if its sweep is stopped: see ResetFailures.
func (m *stateMutator) reopenTask(t *Task) (Result, error) {
	if m.isSweepStopped(t) {
		return Result{}, fault.New("task retry", fault.Stale, "the batch has reached --max-failures again")
	}
	if err := m.checkRunLimits(t); err != nil {
		return Result{}, err
	}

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
	t.Revivable = false
	t.Retried = m.hasLevel(level.Cooperation)
	t.Failures = 0
	t.Lost = 0
	t.endSeq = 0
	t.Submitted = m.opCtx.Time
	m.listInSweep(t)
	m.countRetryForFollowers(t)
	m.recordRestarter(t)
	if !m.isPinnedToPeer(t) {
		t.OnlyPeer = ""
	}

	// When t ended, an alarm was set to cancel the tasks that wait for t (--after). Remove that alarm. Tasks that it
	// has already cancelled need a Revive op, and the others now wait for the new attempt.
	m.disarmAlarm(t.ID)
	if t.Waits != ForDependency {
		m.admitTask(schedule, &batch, t)
	}
	m.saveTask(t)
	m.save(key(keyBatch, batch.First), &batch)
	m.saveSchedule(schedule)
	return Result{ID: t.ID}, nil
}
