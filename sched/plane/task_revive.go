package plane

import (
	"fmt"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The predecessors of a task are the tasks in its Spec.After, and those of the batches in its Spec.AfterBatches. They
// always have lower ids than the task.

// Revive makes tasks pending again that were cancelled because of a predecessor. IDs must be in ascending order. The op
// skips a task that is not Revivable, or that Requeue would refuse. Result.Tokens lists the revived tasks. If the queue
// cannot take all of them, the error is fault.Quota.
type Revive struct{ IDs []uint64 }

func (o *Revive) fields(f *wire.FieldCodec) {
	wire.List(f, &o.IDs, idsPerOpMax, func(v *uint64) { wire.Uints(f, v) })
}
func (*Revive) check() error { return nil }

func (o *Revive) apply(m *stateMutator) (res Result, err error) {
	obstacles := map[uint64]obstacle{}
	remainders := map[uint64]uint64{}
	for _, id := range o.IDs {
		var t Task
		if !m.load(key(keyTask, id), &t) || !t.Revivable || m.findObstacle(&t, obstacles) != (obstacle{}) {
			continue
		}
		if _, err := m.requeueTask(&t, remainders); err != nil {
			return Result{}, err
		}
		res.Tokens = append(res.Tokens, id)
	}
	return res, nil
}

// obstacle tells why a task cannot wait for its predecessors. It is zero if the task can.
type obstacle struct {
	id          uint64 // of the first predecessor that has failed or was cancelled; 0: none
	state       TaskState
	isForgotten bool // a predecessor has left the history
	isStopped   bool // its own sweep is stopped
}

func (o obstacle) String() string {
	if o.id == 0 && o.isStopped {
		return StoppedText
	}
	return fmt.Sprintf("task %d, which it follows, has %s", o.id, o.state)
}

func (o *obstacle) add(other obstacle) {
	if o.id == 0 {
		o.id = other.id
		o.state = other.state
	}
	o.isForgotten = o.isForgotten || other.isForgotten
}

// findObstacle examines the predecessors of t, and changes nothing. byBatch caches the results for batches in one op.
func (m *stateMutator) findObstacle(t *Task, byBatch map[uint64]obstacle) (found obstacle) {
	found.isStopped = m.isSweepStopped(t)
	for _, id := range t.After {
		found.add(m.obstacleOf(id))
	}

	for _, first := range t.AfterBatches {
		inBatch, isKnown := byBatch[first]
		if !isKnown {
			for _, id := range m.batchIDs(first) {
				inBatch.add(m.obstacleOf(id))
			}
			byBatch[first] = inBatch
		}
		found.add(inBatch)
	}
	return found
}

func (m *stateMutator) obstacleOf(id uint64) obstacle {
	var t Task
	switch {
	case !m.load(key(keyTask, id), &t):
		return obstacle{isForgotten: true}
	case t.State.Ended() && t.State != TaskDone:
		return obstacle{id: id, state: t.State}
	}
	return obstacle{}
}

// batchIDs returns the ids of the tasks of a batch. For a forgotten batch, it returns only the first.
func (m *stateMutator) batchIDs(first uint64) (ids []uint64) {
	batch := Batch{Size: 1}
	m.load(key(keyBatch, first), &batch)
	for i := range batch.Size {
		ids = append(ids, first+i)
	}
	return ids
}

// cancelFollower ends t, which waits in no list, because a predecessor has not succeeded or its sweep is stopped.
func (m *stateMutator) cancelFollower(schedule *Schedule, t *Task, cause obstacle) {
	t.Waits = ForDependency // it does not count as an active task of its array
	t.Ended = m.opCtx.Time
	t.Ending = Ending{Cause: "cancelled", Error: cause.String()}
	t.Revivable = cause.id != 0 && m.hasLevel(level.Cooperation)
	m.endTask(schedule, t, TaskCancelled)
}

// checkRedundantRetry returns nil if t, which has neither failed nor was cancelled, needs no retry: it is pending, or
// the retry of an earlier task has let it start. The error is fault.Refused if t is about to be cancelled.
func (m *stateMutator) checkRedundantRetry(t *Task) error {
	followsRetry := false
	for _, ancestor := range m.loadAncestors(t) {
		if t.Waits == ForDependency && ancestor.State.Ended() && ancestor.State != TaskDone {
			return fault.New("task retry", fault.Refused, "%s", obstacle{id: ancestor.ID, state: ancestor.State})
		}
		followsRetry = followsRetry || ancestor.Retried
	}

	if t.State == TaskPending || (followsRetry && !t.Cancelled) {
		return nil
	}
	return notRetriableError(t)
}

// loadAncestors returns the predecessors of t that are in the history, their predecessors, and so on.
func (m *stateMutator) loadAncestors(t *Task) []*Task {
	seenTasks := map[uint64]bool{}
	seenBatches := map[uint64]bool{}
	tasks := []*Task{t}
	add := func(ids []uint64) {
		for _, id := range ids {
			if ancestor := new(Task); !seenTasks[id] && m.load(key(keyTask, id), ancestor) {
				tasks = append(tasks, ancestor)
			}
			seenTasks[id] = true
		}
	}

	for i := 0; i < len(tasks); i++ {
		add(tasks[i].After)
		for _, first := range tasks[i].AfterBatches {
			if !seenBatches[first] {
				seenBatches[first] = true
				add(m.batchIDs(first))
			}
		}
	}
	return tasks[1:]
}
