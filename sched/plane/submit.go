package plane

import (
	"slices"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Submit creates tasks that share a program. The tasks get consecutive ids: Result.ID is the first id, and Result.Count
// is the number of tasks. If an earlier Submit op had the same idempotency key (Key), no task is created. The Result
// then has the ids of the earlier tasks, and its Outcome is the constant Repeat.
//
// A task that follows a failed or cancelled one is created as cancelled. Below level.Cooperation, the op is refused.
// A task of a stopped sweep is created as cancelled too.
type Submit struct {
	Owner   string
	Key     string // idempotency key; "": none
	Program []byte
	AtOnce  uint64 // how many of these tasks may run at once; 0: no limit
	Tasks   []Spec

	onlyPeer string // set by the op SubmitTo: the only peer that may run the tasks; "": any peer
}

func (o *Submit) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Owner, OwnerMax)
	wire.String(f, &o.Key, NameMax)
	wire.CopiedBytes(f, &o.Program, ProgramMax+1)
	wire.Uints(f, &o.AtOnce)
	wire.List(f, &o.Tasks, TasksAtOnce, func(s *Spec) { s.fields(f) })
}

func (o *Submit) check() error {
	if len(o.Tasks) == 0 {
		return fault.New("task submit", fault.Invalid, "no task")
	}
	if len(o.Program) > ProgramMax {
		return fault.New("task submit", fault.TooBig, "a program in the log has at most %d bytes", ProgramMax)
	}

	for i := range o.Tasks {
		spec := &o.Tasks[i]
		if err := spec.check(); err != nil {
			return err
		}
		switch {
		case spec.Private != "" && len(o.Program) > 0:
			return fault.New("task submit", fault.Invalid, "a confidential task has its program in the log")
		case spec.Private == "" && len(o.Program) == 0 && len(spec.Command) == 0:
			return fault.New("task submit", fault.Invalid, "a task is a program or a command line")
		}
	}
	if o.Key != "" {
		return checkName("task submit", o.Key)
	}
	return nil
}

func (o *Submit) apply(m *stateMutator) (Result, error) {
	schedule := m.loadSchedule()
	if o.Key != "" {
		var b Batch
		if m.load(key(keySubmitKey, o.Key), &b) {
			return Result{ID: b.First, Count: int64(b.Size), Outcome: Repeat}, nil
		}
	}

	if err := m.checkClaims(o.Tasks); err != nil {
		return Result{}, err
	}
	if err := m.chargeTasks(o.Owner, &o.Tasks[0], uint64(len(o.Tasks))); err != nil {
		return Result{}, err
	}
	if err := m.takeQueueRoom("task submit", schedule, o.Owner, uint64(len(o.Tasks))); err != nil {
		return Result{}, err
	}

	batch := Batch{Key: o.Key, AtOnce: o.AtOnce}
	// A task that reuses the cached result of an earlier task never runs, and is ended by this op. Such tasks are
	// collected here, and ended after all ids have been given out. Ending a task draws a number from the counter that
	// also yields the ids (m.nextToken), so doing it earlier would leave a gap in the ids.
	// The same holds for a task that follows an unsuccessful one.
	var cacheHits, cancelled []Task
	var causes []obstacle // for each of cancelled
	obstacles := map[uint64]obstacle{}
	acceptsObstacles := m.hasLevel(level.Cooperation)
	remainders := map[uint64]uint64{}
	for i := range o.Tasks {
		t := Task{ID: m.nextToken(), Owner: o.Owner, Spec: o.Tasks[i], Submitted: m.opCtx.Time, OnlyPeer: o.onlyPeer}
		if err := m.checkRunLimits(&t); err != nil {
			return Result{}, err
		}
		m.recordSubmitter(&t)
		if m.isPinnedToPeer(&t) {
			t.OnlyPeer = t.ChosenPeer()
		}

		if batch.First == 0 {
			batch.First = t.ID
		}
		t.Batch = batch.First
		batch.Stored++
		batch.Size++
		m.updateSweep(&t, func(c *sweepCounts) { c.Stored++ })

		if m.reuseResult(schedule, &t) {
			cacheHits = append(cacheHits, t)
			continue
		}

		if acceptsObstacles {
			if cause := m.findObstacle(&t, obstacles); cause.id != 0 || cause.isStopped {
				cancelled = append(cancelled, t)
				causes = append(causes, cause)
				continue
			}
		}

		schedule.Pending++
		if err := m.awaitPredecessors("task submit", &t, remainders); err != nil {
			return Result{}, err
		}
		m.listInSweep(&t)
		if t.Waits != ForDependency {
			m.admitTask(schedule, &batch, &t)
		}
		m.save(key(keyTask, t.ID), &t)
	}

	m.save(key(keyBatch, batch.First), &batch)
	if len(o.Program) > 0 {
		m.putRaw(key(keyProgram, batch.First), o.Program)
	}
	if batch.Key != "" {
		m.save(key(keySubmitKey, batch.Key), &batch)
	}

	for i := range cancelled {
		m.cancelFollower(schedule, &cancelled[i], causes[i])
	}
	for i := range cacheHits {
		m.endTask(schedule, &cacheHits[i], TaskDone)
	}

	m.saveSchedule(schedule)
	m.notifyTopic(TopicTasks)
	return Result{ID: batch.First, Count: int64(batch.Size)}, nil
}

// SubmitTo is like Submit, but only the peer named in the field Peer may run the tasks. If that peer's session ends
// while it runs one of the tasks, for example because the peer dies, any other peer may take that task.
type SubmitTo struct {
	Submit
	Peer string
}

func (o *SubmitTo) fields(f *wire.FieldCodec) {
	o.Submit.fields(f)
	wire.String(f, &o.Peer, OwnerMax)
}

func (o *SubmitTo) check() error {
	if err := checkName("task submit", o.Peer); err != nil {
		return err
	}
	return o.Submit.check()
}

func (o *SubmitTo) apply(m *stateMutator) (Result, error) {
	o.onlyPeer = o.Peer
	return o.Submit.apply(m)
}

// ChosenPeer returns RunOptions.Peer.
func (s *Spec) ChosenPeer() string {
	opts, _ := s.RunOptions()
	return opts.Peer
}

// isPinnedToPeer reports whether t keeps its OnlyPeer after a lost attempt and a Retry. Below level.Everyday, the
// option is an ordinary variable.
func (m *stateMutator) isPinnedToPeer(t *Task) bool {
	return t.ChosenPeer() != "" && m.hasLevel(level.Everyday)
}

// checkClaims returns an error if a task claims an unknown resource, or more than the total of a resource.
func (m *stateMutator) checkClaims(specs []Spec) error {
	for i := range specs {
		if len(specs[i].Claims) == 0 {
			continue
		}
		bank := m.loadBank()
		want, err := bank.unitVector(specs[i].Claims)
		if err != nil {
			return fault.Advise(err, "dfsctl bank resource NAME=NUMBER")
		}
		for k, n := range want {
			if n < 0 || n > bank.Total[k] {
				return fault.New("task submit", fault.Refused, "it claims %d %s, and there are %d", n, bank.Types[k],
					bank.Total[k])
			}
		}
	}
	return nil
}

// awaitPredecessors records that t must wait for all unfinished tasks that it follows. remainders is as for
// awaitBatches.
func (m *stateMutator) awaitPredecessors(op string, t *Task, remainders map[uint64]uint64) error {
	if err := m.awaitDependencies(op, t); err != nil {
		return err
	}
	m.awaitEnds(t)
	return m.awaitBatches(op, t, remainders)
}

// awaitDependencies records that t must wait for the unfinished tasks in t.After (dfsctl run --after). The error is
// fault.Refused if a task in t.After has already failed or was cancelled.
func (m *stateMutator) awaitDependencies(op string, t *Task) error {
	slices.Sort(t.After)
	t.After = slices.Compact(t.After)
	for _, id := range t.After {
		dependency, err := m.loadTask(id)
		switch {
		case err != nil:
			return err
		case dependency.State == TaskDone:
			continue
		case dependency.State.Ended():
			return fault.New(op, fault.Refused, "task %d, which it follows, has %s", id, dependency.State)
		}
		m.putRaw(key(keyDependent, id, t.ID), nil)
		t.Waits = ForDependency
	}
	return nil
}

// admitTask makes t ready, so that a peer can take it. But its batch, the tasks that were submitted together with t,
// may have a limit on how many of them run at once. If that limit is reached, t waits until one of these tasks ends.
func (m *stateMutator) admitTask(schedule *Schedule, batch *Batch, t *Task) {
	if batch.AtOnce > 0 && batch.Active >= batch.AtOnce {
		t.Waits = ForArray
		m.putRaw(key(keyParked, batch.First, t.ID), nil)
		return
	}
	batch.Active++
	m.makeReady(schedule, t)
}

// loadTask loads the task with this id. If there is no such task, the error is of kind fault.NotExist.
func (m *stateMutator) loadTask(id uint64) (t Task, err error) {
	if !m.load(key(keyTask, id), &t) {
		return t, fault.New("task", fault.NotExist, "%d", id)
	}
	return t, nil
}

func (m *stateMutator) saveTask(t *Task) {
	m.save(key(keyTask, t.ID), t)
	m.notifyTopic(TopicTask(t.ID))
}
