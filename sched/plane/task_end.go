package plane

import (
	"encoding/binary"

	"dfs/cluster/level"
)

// endTask gives a task its final state. It then admits the next task of the array, and makes the dependents of t ready
// or cancels them. The dependents are the tasks that name t in After, or its batch in AfterBatches or AfterAny.
func (m *stateMutator) endTask(schedule *Schedule, t *Task, state TaskState) {
	wasActive := t.Waits == ForPeer || t.Waits == ForBackoff
	t.State = state
	t.Waits = ForPeer
	t.endSeq = m.nextToken()
	switch state {
	case TaskDone:
		schedule.Done++
	case TaskFailed:
		schedule.Failed++
	case TaskCancelled:
		schedule.Canceled++
	}

	m.returnQueueRoom(t.Owner)
	m.delete(key(keyCheckpoint, t.ID))
	m.putRaw(key(keyEnded, t.endSeq, t.ID), nil)
	m.saveTask(t)
	schedule.Remembered++

	if wasActive {
		m.admitNextOfBatch(schedule, t.Batch)
	}
	decidesFollowers := m.countEndInBatch(t)
	endsBatch := m.countEndForFollowers(t)
	stopsSweep := m.countEndInSweep(t)
	keys, _ := m.scanKeys(key(keyDependent, t.ID), nil, 1)
	if len(keys) > 0 || decidesFollowers || endsBatch || stopsSweep {
		m.updateDependents(schedule, t)
	}
	if !m.deferPruning {
		m.pruneEnded(schedule)
	}
}

// admitNextOfBatch lets another task of a batch start in place of one that has ended.
func (m *stateMutator) admitNextOfBatch(schedule *Schedule, batch uint64) {
	var b Batch
	if !m.load(key(keyBatch, batch), &b) {
		return
	}
	b.Active--
	if keys, _ := m.scanKeys(key(keyParked, batch), nil, 1); len(keys) > 0 {
		m.delete(keys[0])
		var t Task
		m.load(key(keyTask, trailingID(keys[0])), &t)
		m.admitTask(schedule, &b, &t)
		m.saveTask(&t)
	}
	m.save(key(keyBatch, batch), &b)
}

func trailingID(k []byte) uint64 { return binary.BigEndian.Uint64(k[len(k)-8:]) }

// dependentsPerOpMax limits the changes of one op. A task may have thousands of dependents, which have dependents
// themselves.
const dependentsPerOpMax = 100

// updateDependents handles the tasks that wait for the ended task t. If t has succeeded, each of them becomes ready,
// unless it waits for another task too. If t has not succeeded, they are cancelled, except for those that only
// wait for its end. If the failure of t has stopped its sweep, the pending tasks of the sweep are cancelled too.
//
// The work is spread over several ops, so that no op becomes huge. One op handles at most dependentsPerOpMax tasks. If
// more are left, it sets an alarm without delay, and the Ring op of that alarm continues. Cancelling a dependent also
// cancels its own dependents, and so on down the chain. Therefore the op that ends t cancels nothing itself, and only
// sets the alarm.
func (m *stateMutator) updateDependents(schedule *Schedule, t *Task) {
	if _, armed, _ := m.tx.Get(key(keyAlarm, t.ID)); t.State != TaskDone && !armed {
		m.armAlarm(Alarm{ID: t.ID})
		return
	}

	left := dependentsPerOpMax
	forEachPending := func(keys [][]byte, update func(*Task)) {
		left -= len(keys)
		for _, k := range keys {
			m.delete(k)
			var other Task
			if m.load(key(keyTask, trailingID(k)), &other) && other.State == TaskPending {
				update(&other)
			}
		}
	}

	keys, _ := m.scanKeys(key(keyDependent, t.ID), nil, left)
	keys = append(keys, m.followerKeys(t, left-len(keys))...)
	forEachPending(keys, func(dependent *Task) { m.updateDependent(schedule, t, dependent) })
	forEachPending(m.anyFollowerKeys(t, left), func(follower *Task) { m.releaseDependent(schedule, follower) })
	forEachPending(m.stoppedKeys(t, left), func(sibling *Task) { m.cancelIfStopped(schedule, sibling) })

	if left == 0 {
		m.armAlarm(Alarm{ID: t.ID})
	} else {
		m.disarmAlarm(t.ID)
	}
}

func (m *stateMutator) updateDependent(schedule *Schedule, t, dependent *Task) {
	if t.State == TaskDone {
		m.releaseDependent(schedule, dependent)
	} else if dependent.Waits == ForDependency {
		m.removePending(schedule, dependent)
		m.cancelFollower(schedule, dependent, obstacle{id: t.ID, state: t.State})
	}
}

// releaseDependent admits a pending task if it has waited for others, and no longer does.
func (m *stateMutator) releaseDependent(schedule *Schedule, dependent *Task) {
	if dependent.Waits != ForDependency || m.hasOpenDependency(dependent) {
		return
	}

	var batch Batch
	m.load(key(keyBatch, dependent.Batch), &batch)
	m.admitTask(schedule, &batch, dependent)
	m.saveTask(dependent)
	m.save(key(keyBatch, batch.First), &batch)
}

// hasOpenDependency reports whether t still waits for another task.
func (m *stateMutator) hasOpenDependency(t *Task) bool {
	for _, k := range t.dependencyKeys() {
		if _, waits, err := m.tx.Get(k); err != nil || waits {
			return true
		}
	}
	return false
}

// pruneEnded removes the oldest ended tasks above the limit.
func (m *stateMutator) pruneEnded(schedule *Schedule) {
	if schedule.Remembered <= TasksRemembered {
		return
	}

	keys, _ := m.scanKeys(key(keyEnded), nil, int(schedule.Remembered-TasksRemembered))
	for _, k := range keys {
		// The alarm of an ended task has further dependents to handle, and cannot do so without the task.
		if _, armed, _ := m.tx.Get(key(keyAlarm, trailingID(k))); armed && m.hasLevel(level.WayBack) {
			continue
		}

		var t Task
		m.load(key(keyTask, trailingID(k)), &t)
		m.delete(k)
		m.delete(key(keyTask, t.ID))
		schedule.Remembered--
		m.updateSweep(&t, func(c *sweepCounts) { c.Stored-- })

		var batch Batch
		if !m.load(key(keyBatch, t.Batch), &batch) {
			continue
		}
		batch.Stored--
		if batch.Stored > 0 {
			m.save(key(keyBatch, batch.First), &batch)
			continue
		}

		// The batch's last task is forgotten, so its program and its idempotency key go too.
		m.delete(key(keyBatch, batch.First))
		m.delete(key(keyProgram, batch.First))
		if m.hasLevel(level.WayBack) {
			m.delete(key(keyRemainder, batch.First))
		}
		if batch.Key != "" {
			m.delete(key(keySubmitKey, batch.Key))
		}
	}
}
