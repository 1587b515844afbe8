package plane

import (
	"encoding/binary"
	"fmt"
	"time"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/sched/gpu"
)

// Take assigns tasks to the peer named in the field Peer, and starts an attempt of each task. Only ready tasks can be
// taken: pending tasks that wait for nothing but a peer. The attempts belong to Session, the session of that peer's
// sidecar. If the session ends while an attempt still runs, the attempt is lost, and the task normally becomes ready
// again (see loseTask).
//
// Result.Tokens has one entry for each of IDs: the fencing token of the new attempt, which Finish must present. The
// entry is 0 if Peer did not get the task, usually because another peer's Take came first, or because the task
// would exceed its owner's run limits.
type Take struct {
	Session uint64
	Peer    string
	IDs     []uint64
	Why     []string // for each of IDs, a text that tells users why this peer was chosen

	Cards []gpu.Set `level:"28"` // for the first of IDs, the cards of the attempt; see Add
}

func (o *Take) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.Session)
	wire.String(f, &o.Peer, OwnerMax)
	wire.List(f, &o.IDs, idsPerOpMax, func(v *uint64) { wire.Uints(f, v) })
	wire.List(f, &o.Why, idsPerOpMax, func(s *string) { wire.String(f, s, WhyMax) })
	if f.More(len(o.Cards) > 0) {
		wire.List(f, &o.Cards, idsPerOpMax, func(s *gpu.Set) { wire.Uints(f, (*uint64)(s)) })
	}
}

func (o *Take) check() error {
	if len(o.Why) != len(o.IDs) {
		return fault.New("task take", fault.Invalid, "a reason for each task")
	}
	return checkName("task take", o.Peer)
}

func (o *Take) apply(m *stateMutator) (Result, error) {
	if _, err := m.loadSession(o.Session); err != nil {
		return Result{}, err
	}

	sched := m.loadSchedule()
	procs := m.loadProcesses()
	res := Result{Tokens: make([]uint64, len(o.IDs))}
	for i, id := range o.IDs {
		var t Task
		if !m.load(key(keyTask, id), &t) || t.State != TaskPending || t.Waits != ForPeer || !t.mayRunOn(o.Peer) ||
			m.cancelIfStopped(sched, &t) || uint64(o.cardsAt(i).Len()) != t.GPUs || !m.isWithinRunLimits(&t) ||
			!m.takeClaims(&t) {
			continue
		}
		if err := m.addOwned(o.Session, keyTask, idName(id)); err != nil {
			return Result{}, err
		}

		m.removeReady(&t)
		sched.Pending--
		sched.Running++

		t.State = TaskRunning
		t.Token = m.nextToken()
		t.Session = o.Session
		t.Peer = o.Peer
		t.Why = o.Why[i]
		t.Cards = o.cardsAt(i)
		t.Attempt++
		t.Started = m.opCtx.Time
		t.Ended = 0
		t.Ending = Ending{}
		t.Stopped = false
		t.Quota = m.attemptLimits(&t)

		m.changeLoad(&t, addLoad)
		procs.addProcessOf(&t)
		m.recordMemberTurn(&t)
		m.saveTask(&t)
		m.saveAttempt(&t)
		res.Tokens[i] = t.Token
	}

	if procs.hasNewProcess {
		m.saveProcesses(procs)
	}
	m.splitReadyLists(sched)
	m.saveSchedule(sched)
	return res, nil
}

// idName returns the key under which a session records that it holds the task with this id.
func idName(id uint64) string { return string(binary.BigEndian.AppendUint64(nil, id)) }

func (m *stateMutator) saveAttempt(t *Task) {
	attempt := Attempt{
		ID:        t.ID,
		Token:     t.Token,
		Session:   t.Session,
		Peer:      t.Peer,
		Terminal:  t.HasTerminal(),
		Cancelled: t.Cancelled || t.Moving,
		Stopped:   t.Stopped,
		Cards:     t.Cards,
	}
	if m.hasLevel(level.WayBack) {
		attempt.CPUs = t.CPUs
		attempt.Memory = t.Memory
		attempt.PID = t.PID
	}
	m.save(key(keyAttempt, t.ID), &attempt)
	m.notifyTopic(TopicTasks)
}

// Finish reports the end of an attempt. If the attempt succeeded, the task is done. Otherwise the task is cancelled,
// fails, or becomes pending for another attempt. The error is fault.Stale if Token does not belong to the running
// attempt, for example because the peer's session has expired and another peer has taken the task.
type Finish struct {
	ID, Token uint64
	NoRetry   bool // do not retry: another attempt would fail too
	GiveBack  bool // the attempt had no effect: make the task ready again, and count no failure
	Ending
}

func (o *Finish) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.ID)
	wire.Uints(f, &o.Token)
	wire.Bools(f, &o.NoRetry, &o.GiveBack)
	o.Ending.fields(f)
}
func (*Finish) check() error { return nil }

func (o *Finish) apply(m *stateMutator) (Result, error) {
	schedule := m.loadSchedule()
	if err := o.recordEnd(m, schedule); err != nil {
		return Result{}, err
	}
	m.saveSchedule(schedule)
	return Result{ID: o.ID}, nil
}

// recordEnd stores the end of the attempt, and moves the task to its next state. It updates the counts of tasks in
// schedule, which the caller must save. If recordEnd returns an error, it has changed nothing.
func (o *Finish) recordEnd(m *stateMutator, schedule *Schedule) error {
	t, err := m.runningTask(o.ID, o.Token)
	if err != nil {
		return err
	}

	t.Ending = o.Ending

	// All peers can read the state, so it keeps no result, error or note of a confidential task.
	if t.Private != "" {
		t.Result = nil
		t.Error = ""
		t.Notes = nil
	}

	if !o.GiveBack {
		m.recordFinishedUsage(schedule, &t)
	}
	m.endAttempt(schedule, &t)
	switch {
	case o.OK():
		m.recordRunTime(schedule, &t)
		m.cacheResult(schedule, &t)
		m.endTask(schedule, &t, TaskDone)
	case t.Cancelled:
		m.endTask(schedule, &t, TaskCancelled)
	case t.Moving || o.GiveBack:
		if o.GiveBack {
			t.Attempt--
		}
		t.State = TaskPending
		t.Moving = false
		schedule.Pending++
		m.makeReady(schedule, &t)
		m.saveTask(&t)
	case t.Failures < t.Retries && !o.NoRetry:
		t.Failures++
		t.State = TaskPending
		t.Waits = ForBackoff
		schedule.Pending++
		m.armAlarm(Alarm{ID: t.ID, After: int64(retryBackoff(t.Failures))})
		m.saveTask(&t)
	default:
		m.endTask(schedule, &t, TaskFailed)
	}
	return nil
}

// retryBackoff returns the pause before the next attempt of a task that has failed the given number of times.
func retryBackoff(failures uint64) time.Duration {
	return min(initialBackoff<<min(failures-1, 10), backoffMax)
}

// Backoff returns the pause between the last failed attempt of t and the next.
func (t *Task) Backoff() time.Duration { return retryBackoff(max(t.Failures, 1)) }

// runningTask returns a task if its running attempt has this token. Otherwise the error is of kind fault.Stale.
func (m *stateMutator) runningTask(id, token uint64) (Task, error) {
	var t Task
	if !m.load(key(keyTask, id), &t) || t.State != TaskRunning || t.Token != token {
		return t, fault.New("task", fault.Stale, "%d is not this attempt's any more", id)
	}
	return t, nil
}

// endAttempt removes the running attempt of t, and gives the resources that the attempt has claimed back to the bank.
// The caller must set the next state of t, and save t.
func (m *stateMutator) endAttempt(schedule *Schedule, t *Task) {
	m.removeOwned(t.Session, keyTask, idName(t.ID))
	m.delete(key(keyAttempt, t.ID))
	m.endProcessOf(t)
	m.releaseClaims(t)
	m.changeLoad(t, removeLoad)
	schedule.Running--
	t.Token = 0
	t.Session = 0
	t.Ended = m.opCtx.Time
	m.notifyTopic(TopicTasks)
}

// onTaskAlarm is called when the alarm with this id expires. It does nothing unless the id belongs to a task.
func (m *stateMutator) onTaskAlarm(id uint64) {
	var t Task
	if !m.load(key(keyTask, id), &t) {
		return
	}
	schedule := m.loadSchedule()
	if t.State.Ended() {
		// More tasks waited for this one (--after) than a single op could handle. Handle the next ones.
		m.updateDependents(schedule, &t)
	} else if t.Waits == ForBackoff { // the pause after a failed attempt is over
		m.disarmAlarm(id)
		m.makeReady(schedule, &t)
		m.saveTask(&t)
	}
	m.saveSchedule(schedule)
}

// loseTask ends an attempt whose session has ended, for example because its peer died. Normally the task becomes ready
// for another attempt. But a task that a user has cancelled ends as cancelled. And a task fails if it was submitted
// with --at-most-once or with standard input (Spec.Once), or if it has now lost LostMax attempts.
func (m *stateMutator) loseTask(id uint64) {
	var t Task
	if !m.load(key(keyTask, id), &t) || t.State != TaskRunning {
		panic(fmt.Sprintf("task %d is held and does not run", id))
	}

	schedule := m.loadSchedule()
	if !m.isExcused(t.Session) {
		t.Lost++
	}

	m.recordLostUsage(&t)
	m.endAttempt(schedule, &t)
	if t.OnlyPeer == t.Peer && !m.isPinnedToPeer(&t) {
		t.OnlyPeer = "" // the task was bound to the lost peer; now any peer may run it
	}

	t.Ending = Ending{Cause: "lost", Error: t.Peer + " was gone before it had ended"}
	switch {
	case t.Cancelled:
		m.endTask(schedule, &t, TaskCancelled)
	case t.Once, t.Lost >= LostMax:
		m.endTask(schedule, &t, TaskFailed)
	default:
		t.State = TaskPending
		t.Moving = false
		schedule.Pending++
		m.makeReady(schedule, &t)
		m.saveTask(&t)
	}

	m.saveSchedule(schedule)
}

// Cancel cancels a task. A pending task ends at once. A running task is only marked, and ends when its peer has stopped
// the program; Result.Outcome is then the constant Waits. If the task had already ended, Result.Outcome is the constant
// Repeat. A task that is Revivable counts as not ended, and stops being revivable.
type Cancel struct{ ID uint64 }

func (o *Cancel) fields(f *wire.FieldCodec) { wire.Uints(f, &o.ID) }
func (*Cancel) check() error                { return nil }

func (o *Cancel) apply(m *stateMutator) (Result, error) {
	t, err := m.loadTask(o.ID)
	if err != nil {
		return Result{}, err
	}
	switch {
	case t.Revivable:
		t.Revivable = false
		m.saveTask(&t)
		return Result{}, nil
	case t.State.Ended():
		return Result{Outcome: Repeat}, nil
	case t.State == TaskRunning:
		t.Cancelled = true
		m.saveTask(&t)
		m.saveAttempt(&t)
		return Result{Outcome: Waits}, nil
	}

	schedule := m.loadSchedule()
	m.removePending(schedule, &t)
	m.endTask(schedule, &t, TaskCancelled)
	m.saveSchedule(schedule)
	return Result{}, nil
}

// removePending removes a pending task from the index or list in which it waits.
func (m *stateMutator) removePending(schedule *Schedule, t *Task) {
	switch t.Waits {
	case ForPeer:
		m.removeReady(t)
	case ForBackoff:
		m.disarmAlarm(t.ID)
	case ForDependency:
		for _, k := range t.dependencyKeys() {
			m.delete(k)
		}
	case ForArray:
		m.delete(key(keyParked, t.Batch, t.ID))
	}
	schedule.Pending--
	t.Ended = m.opCtx.Time
}

// Move makes Peer the only peer that may run a task. If the task is running on another peer, that peer stops the
// program, and Peer starts a new attempt. The new attempt gets the task's checkpoint, if the program has saved one (see
// Keep).
type Move struct {
	ID   uint64
	Peer string
}

func (o *Move) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.ID)
	wire.String(f, &o.Peer, OwnerMax)
}

func (o *Move) check() error { return checkName("task move", o.Peer) }

func (o *Move) apply(m *stateMutator) (Result, error) {
	t, err := m.loadTask(o.ID)
	switch {
	case err != nil:
		return Result{}, err
	case t.State.Ended():
		return Result{}, fault.New("task move", fault.Conflict, "%d has ended: %s", o.ID, t.State)
	case t.Private != "" && t.Home != o.Peer:
		return Result{}, fault.New("task move", fault.Refused, "%d is confidential to %s", o.ID, t.Home)
	case t.State == TaskRunning && t.Peer == o.Peer && !t.Moving:
		return Result{Outcome: Repeat}, nil
	case t.State == TaskRunning && t.Fed:
		return Result{}, fault.New("task move", fault.Refused,
			"%d has read some of its standard input, which another would lack", o.ID)
	}

	// OnlyPeer and Origin are part of a ready task's key, so the task must leave the index before they change.
	isReady := t.State == TaskPending && t.Waits == ForPeer
	if isReady {
		m.removeReady(&t)
	}
	t.OnlyPeer = o.Peer
	m.recordRestarter(&t)
	if isReady {
		m.makeReady(m.loadSchedule(), &t)
	}

	if t.State == TaskRunning {
		t.Moving = true
		m.saveAttempt(&t)
	}
	m.saveTask(&t)
	return Result{ID: t.ID}, nil
}

// Keep stores a checkpoint: data from which a later attempt of the task can resume. The error is fault.Stale if Token
// does not belong to the running attempt.
type Keep struct {
	ID, Token uint64
	State     []byte // JSON
}

func (o *Keep) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.ID)
	wire.Uints(f, &o.Token)
	wire.CopiedBytes(f, &o.State, ValueMax+1)
}

func (o *Keep) check() error {
	if len(o.State) > ValueMax {
		return fault.New("checkpoint", fault.TooBig, "at most %d bytes: put the rest into a file", ValueMax)
	}
	return nil
}

func (o *Keep) apply(m *stateMutator) (Result, error) {
	if _, err := m.runningTask(o.ID, o.Token); err != nil {
		return Result{}, err
	}
	m.putRaw(key(keyCheckpoint, o.ID), o.State)
	return Result{ID: o.ID}, nil
}
