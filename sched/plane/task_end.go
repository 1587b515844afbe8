package plane

import (
	"encoding/binary"
	"fmt"
)

// endTask gives a task its final state. It then admits the next task of the array, and makes the dependents of t ready
// or cancels them. The dependents are the tasks that name t in After (dfsctl run --after).
func (m *stateMutator) endTask(s *Schedule, t *Task, state TaskState) {
	active := t.Waits == ForPeer || t.Waits == ForBackoff
	t.State = state
	t.Waits = ForPeer
	t.endSeq = m.nextToken()
	switch state {
	case TaskDone:
		s.Done++
	case TaskFailed:
		s.Failed++
	case TaskCancelled:
		s.Canceled++
	}

	m.delete(key(keyCheckpoint, t.ID))
	m.putRaw(key(keyEnded, t.endSeq, t.ID), nil)
	m.saveTask(t)
	s.Remembered++

	if active {
		m.admitNextOfBatch(s, t.Batch)
	}
	if ks, _ := m.scanKeys(key(keyDependent, t.ID), nil, 1); len(ks) > 0 {
		m.updateDependents(s, t)
	}
	if !m.pruneLater {
		m.pruneEnded(s)
	}
}

// admitNextOfBatch lets another task of a batch start in place of one that has ended.
func (m *stateMutator) admitNextOfBatch(s *Schedule, batch uint64) {
	var b Batch
	if !m.load(key(keyBatch, batch), &b) {
		return
	}
	b.Active--
	if ks, _ := m.scanKeys(key(keyParked, batch), nil, 1); len(ks) > 0 {
		m.delete(ks[0])
		var t Task
		m.load(key(keyTask, lastID(ks[0])), &t)
		m.admitTask(s, &b, &t)
		m.saveTask(&t)
	}
	m.save(key(keyBatch, batch), &b)
}

func lastID(k []byte) uint64 { return binary.BigEndian.Uint64(k[len(k)-8:]) }

// dependentsPerOpMax limits the changes of one op. A task may have thousands of dependents, which have dependents
// themselves.
const dependentsPerOpMax = 100

// updateDependents handles the tasks that wait for the ended task t. If t has succeeded, each of them becomes ready,
// unless it waits for another task too. If t has not succeeded, they are cancelled.
//
// The work is spread over several ops, so that no op becomes huge. One op handles at most dependentsPerOpMax tasks. If
// more are left, it sets an alarm without delay, and the Ring op of that alarm continues. Cancelling a dependent also
// cancels its own dependents, and so on down the chain. Therefore the op that ends t cancels nothing itself, and only
// sets the alarm.
func (m *stateMutator) updateDependents(s *Schedule, t *Task) {
	if _, armed, _ := m.tx.Get(key(keyAlarm, t.ID)); t.State != TaskDone && !armed {
		m.arm(Alarm{ID: t.ID})
		return
	}

	ks, _ := m.scanKeys(key(keyDependent, t.ID), nil, dependentsPerOpMax)
	for _, k := range ks {
		m.delete(k)
		var dependent Task
		if m.load(key(keyTask, lastID(k)), &dependent) && dependent.State == TaskPending &&
			dependent.Waits == ForDependency {
			m.updateDependent(s, t, &dependent)
		}
	}

	if len(ks) == dependentsPerOpMax {
		m.arm(Alarm{ID: t.ID})
	} else {
		m.disarm(t.ID)
	}
}

func (m *stateMutator) updateDependent(s *Schedule, t, dependent *Task) {
	if t.State != TaskDone {
		m.removePending(s, dependent)
		dependent.Ending = Ending{Cause: "cancelled",
			Error: fmt.Sprintf("task %d, which it follows, has %s", t.ID, t.State)}
		m.endTask(s, dependent, TaskCancelled)
		return
	}
	if m.hasOpenDependency(dependent) {
		return
	}

	var b Batch
	m.load(key(keyBatch, dependent.Batch), &b)
	m.admitTask(s, &b, dependent)
	m.saveTask(dependent)
	m.save(key(keyBatch, b.First), &b)
}

// hasOpenDependency reports whether t still waits for another task.
func (m *stateMutator) hasOpenDependency(t *Task) bool {
	for _, id := range t.After {
		if _, waits, err := m.tx.Get(key(keyDependent, id, t.ID)); err != nil || waits {
			return true
		}
	}
	return false
}

// pruneEnded removes the oldest ended tasks above the limit.
func (m *stateMutator) pruneEnded(s *Schedule) {
	if s.Remembered <= TasksRemembered {
		return
	}

	ks, _ := m.scanKeys(key(keyEnded), nil, int(s.Remembered-TasksRemembered))
	for _, k := range ks {
		var t Task
		m.load(key(keyTask, lastID(k)), &t)
		m.delete(k)
		m.delete(key(keyTask, t.ID))
		s.Remembered--

		var b Batch
		if !m.load(key(keyBatch, t.Batch), &b) {
			continue
		}
		b.Stored--
		if b.Stored > 0 {
			m.save(key(keyBatch, b.First), &b)
			continue
		}

		// The batch's last task is forgotten, so its program and its idempotency key go too.
		m.delete(key(keyBatch, b.First))
		m.delete(key(keyProgram, b.First))
		if b.Key != "" {
			m.delete(key(keySubmitted, b.Key))
		}
	}
}
